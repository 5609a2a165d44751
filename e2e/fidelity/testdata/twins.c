/* Memory, timers and the content of files; and what no update knows. */
#include "twins.h"

static long deep(int levels)
{
	volatile char frame[PAGE];

	frame[0] = frame[PAGE - 1] = levels;
	return levels ? deep(levels - 1) + frame[PAGE - 1] : (last(), 0);
}

FIXTURE(fits_mappings)
{
	char *room = map(64, MAP_PRIVATE, -1, 'r'), *cut = map(8, MAP_PRIVATE, -1, 'c'), *copy = map(2, MAP_PRIVATE, file("f", 2, 'f'), 0), *heap, *fresh;

	SYS(munmap(room + 8 * PAGE, 56 * PAGE));
	copy[PAGE] = 'x';
	early();
	CHECK(mremap(room, 8 * PAGE, 32 * PAGE, 0) == room);
	memset(room + 8 * PAGE, 'g', 24 * PAGE);
	SYS(munmap(cut + 2 * PAGE, PAGE));
	SYS(mprotect(cut + 4 * PAGE, PAGE, PROT_READ));
	SYS(madvise(cut + 6 * PAGE, PAGE, MADV_DONTNEED));
	memset(copy, 0, PAGE);
	SYS(madvise(copy + PAGE, PAGE, MADV_DONTNEED));
	heap = memset((char *)SYS(sbrk(40 * PAGE)), 'h', 40 * PAGE);
	fresh = map(1000, MAP_PRIVATE, -1, 'n');
	CHECK(deep(100) == 5050);
	CHECK(all(room, 8, 'r') && all(room + 8 * PAGE, 24, 'g') && all(fresh, 1000, 'n') && all(heap, 40, 'h'));
	CHECK(msync(cut + 2 * PAGE, PAGE, MS_ASYNC) && errno == ENOMEM);
	CHECK(all(cut + 4 * PAGE, 1, 'c') && getcwd(cut + 4 * PAGE, PAGE) == NULL && all(cut + 6 * PAGE, 1, 0));
	CHECK(all(copy, 1, 0) && all(copy + PAGE, 1, 'f'));
	CHECK((char *)SYS(syscall(SYS_brk, 0)) == heap + 40 * PAGE);
	CHECK(all((char *)SYS(mremap(room, 32 * PAGE, 2000 * PAGE, MREMAP_MAYMOVE)), 8, 'r')); /* it is one mapping */
}

/* Its image is too large to go over with the small ones. */
FIXTURE(fits_sleeper_with_many_mappings)
{
	pid_t child = CHILD(for (int i = 0; i < 2000; i++) SYS(mmap(NULL, PAGE, i % 2 ? RW : PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)));

	early();
	last();
	SYS(kill(child, SIGKILL));
}

FIXTURE(fits_shared_memory)
{
	int memfd = SYS(memfd_create("m", 0)), large = file("/dev/shm/large", 100, 'l'), small = file("/dev/shm/small", 1, 's'), inside;
	char *anonymous = map(600, MAP_SHARED, -1, 0), *sysv = (char *)SYS(shmat(SYS(shmget(IPC_PRIVATE, 4 * PAGE, 0600)), NULL, 0)), text[8] = "";

	SYS(ftruncate(memfd, 2 * PAGE));
	put(memfd, "before");
	SYS(mkdir("tmp", 0700));
	SYS(mount("tmpfs", "tmp", "tmpfs", 0, ""));
	inside = file("tmp/f", 1, 'i');
	memset(anonymous, 'a', 2 * PAGE);
	sysv[0] = 'v';
	early();
	SYS(madvise(anonymous, PAGE, MADV_REMOVE));
	memset(anonymous + PAGE, 'b', 599 * PAGE);
	memset(sysv, 'w', 4 * PAGE);
	SYS(pwrite(memfd, "after!", 6, 0));
	SYS(pwrite(large, "middle", 6, 50 * PAGE));
	put(large, "more");
	SYS(ftruncate(small, 3));
	put(inside, "end");
	last();
	CHECK(all(anonymous, 1, 0) && all(anonymous + PAGE, 599, 'b') && all(sysv, 4, 'w'));
	CHECK(pread(memfd, text, 6, 0) == 6 && !strcmp(text, "after!"));
	CHECK(pread(large, text, 6, 50 * PAGE) == 6 && !strcmp(text, "middle"));
	CHECK(pread(large, text, 8, 100 * PAGE - 1) == 5 && !memcmp(text, "lmore", 5));
	CHECK(pread(small, text, 8, 0) == 3 && pread(inside, text, 8, PAGE - 1) == 4 && !memcmp(text, "iend", 4));
}

FIXTURE(fits_descriptors)
{
	int log = file("log", 1, 'l'), closed = file("closed", 1, 'c'), counter = SYS(eventfd(3, 0)), set = SYS(epoll_create(1)), pipes[2], quiet[2];
	struct epoll_event fired[4];
	eventfd_t count;
	char text[4];

	SYS(pipe(pipes));
	SYS(pipe(quiet));
	put(pipes[1], "old");
	watch(set, EPOLL_CTL_ADD, counter, 1);
	watch(set, EPOLL_CTL_ADD, quiet[0], 2);
	early();
	put(log, "new");
	SYS(dup2(log, 100));
	SYS(close(closed));
	SYS(unlink("closed"));
	SYS(fcntl(log, F_SETFD, FD_CLOEXEC));
	SYS(fcntl(quiet[0], F_SETFL, O_NONBLOCK));
	SYS(eventfd_write(counter, 4));
	CHECK(got(pipes[0], "old"));
	put(pipes[1], "young");
	watch(set, EPOLL_CTL_DEL, counter, 0);
	watch(set, EPOLL_CTL_ADD, pipes[0], 3);
	last();
	CHECK(lseek(100, 1, SEEK_CUR) == PAGE + 4 && lseek(log, 0, SEEK_CUR) == PAGE + 4);
	CHECK(pread(log, text, 4, PAGE) == 3 && fcntl(closed, F_GETFD) < 0 && fcntl(log, F_GETFD) == FD_CLOEXEC && fcntl(100, F_GETFD) == 0);
	CHECK(read(quiet[0], text, 1) < 0 && errno == EAGAIN && !eventfd_read(counter, &count) && count == 7);
	CHECK(epoll_wait(set, fired, 4, 0) == 1 && fired[0].data.u64 == 3 && got(pipes[0], "young"));
}

FIXTURE(fits_connections)
{
	int listener = bound(SOCK_STREAM, "127.0.0.1", 0), port = port_of(listener), set = SYS(epoll_create(1)), client, server, waiting;
	int old_client = connected(SOCK_STREAM, "127.0.0.1", port), old_server = accepted(listener);
	struct epoll_event fired;

	put(old_client, "old");
	watch(set, EPOLL_CTL_ADD, old_server, 2);
	early();
	CHECK(got(old_server, "old"));
	put(old_server, "answer");
	client = connected(SOCK_STREAM, "127.0.0.1", port);
	server = accepted(listener);
	waiting = connected(SOCK_STREAM, "127.0.0.1", port);
	set_option(server, SOL_TCP, TCP_NODELAY, 1);
	watch(set, EPOLL_CTL_ADD, server, 1);
	put(client, "new");
	last();
	CHECK(epoll_wait(set, &fired, 1, 0) == 1 && got(server, "new") && get_option(server, SOL_TCP, TCP_NODELAY) && got(old_client, "answer"));
	put(server, "back");
	put(accepted(listener), "late");
	CHECK(got(client, "back") && got(waiting, "late"));
}

static double now(clockid_t clock)
{
	struct timespec t;

	clock_gettime(clock, &t);
	return t.tv_sec + t.tv_nsec / 1e9;
}

static void *tick(void *went_back)
{
	for (double before = 0, t;; before = t, usleep(200))
		if ((t = now(CLOCK_MONOTONIC)) < before)
			*(volatile int *)went_back = 1;
	return NULL;
}

FIXTURE(fits_timers_and_signals)
{
	int fd = SYS(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK));
	static int went_back;
	struct itimerspec left;
	struct itimerval real;
	siginfo_t info;
	pthread_t ticker;
	sigset_t set;
	timer_t timer;
	double due;

	sigfillset(&set);
	SYS(sigprocmask(SIG_BLOCK, &set, NULL));
	CHECK(!pthread_create(&ticker, NULL, tick, &went_back));
	SYS(timer_create(CLOCK_MONOTONIC, NULL, &timer));
	SYS(timerfd_settime(fd, 0, &(struct itimerspec){ { 0, 1000000 }, { 0, 1000000 } }, NULL)); /* a twin must not count these */
	SYS(sigqueue(getpid(), SIGUSR1, (union sigval){ 1 }));
	early();
	CHECK(sigwaitinfo(&set, &info) == SIGUSR1);
	SYS(sigqueue(getpid(), SIGRTMIN, (union sigval){ 2 }));
	CHECK(!pthread_sigqueue(pthread_self(), SIGCONT, (union sigval){ 3 }));
	sigdelset(&set, SIGHUP);
	SYS(sigprocmask(SIG_SETMASK, &set, NULL));
	due = (long)now(CLOCK_MONOTONIC) + 1000;
	SYS(timerfd_settime(fd, TFD_TIMER_ABSTIME, &(struct itimerspec){ .it_value = { due } }, NULL));
	SYS(timer_settime(timer, 0, &(struct itimerspec){ { 7 }, { 2000 } }, NULL));
	SYS(setitimer(ITIMER_REAL, &(struct itimerval){ .it_value = { 3000 } }, NULL));
	last();
	CHECK(!went_back && read(fd, &left, 8) < 0);
	SYS(timerfd_gettime(fd, &left));
	due -= now(CLOCK_MONOTONIC) + left.it_value.tv_sec + left.it_value.tv_nsec / 1e9;
	CHECK(due > -1 && due < 1);
	CHECK(!timer_gettime(timer, &left) && left.it_interval.tv_sec == 7 && left.it_value.tv_sec > 1800 && left.it_value.tv_sec < 2000);
	CHECK(!getitimer(ITIMER_REAL, &real) && real.it_value.tv_sec > 2800 && real.it_value.tv_sec < 3000);
	CHECK(sigwaitinfo(&set, &info) == SIGCONT && info.si_value.sival_int == 3);
	CHECK(sigwaitinfo(&set, &info) == SIGRTMIN && info.si_value.sival_int == 2 && info.si_pid == getpid());
	CHECK(sigtimedwait(&set, &info, &(struct timespec){}) < 0 && !sigprocmask(SIG_BLOCK, NULL, &set) && !sigismember(&set, SIGHUP));
}

static pthread_mutex_t *robust(void)
{
	pthread_mutex_t *m = (pthread_mutex_t *)map(1, MAP_SHARED, file("mutex", 1, 0), 0);
	pthread_mutexattr_t a;

	pthread_mutexattr_init(&a);
	pthread_mutexattr_setpshared(&a, PTHREAD_PROCESS_SHARED);
	pthread_mutexattr_setrobust(&a, PTHREAD_MUTEX_ROBUST);
	CHECK(!pthread_mutex_init(m, &a));
	return m;
}

FIXTURE(fits_robust_mutex)
{
	pthread_mutex_t *m = robust();
	int bell[2];
	pid_t owner;

	SYS(pipe(bell));
	if (!(owner = SYS(fork()))) {
		CHECK(got(bell[0], "lock") && !pthread_mutex_lock(m) && got(bell[0], "end"));
		_exit(0);
	}
	early();
	put(bell[1], "lock");
	while (!m->__data.__lock)
		usleep(1000);
	last();
	CHECK(pthread_mutex_trylock(m) == EBUSY);
	put(bell[1], "end");
	CHECK(waitpid(owner, NULL, 0) == owner && pthread_mutex_trylock(m) == EOWNERDEAD);
}

FIXTURE(fits_stopped_child)
{
	int bell[2], status;
	pid_t child;

	SYS(pipe(bell));
	if (!(child = SYS(fork()))) {
		alarm(1000); /* so that its twin has to make a call */
		_exit(!got(bell[0], "go") || alarm(0) < 900);
	}
	usleep(100000);
	SYS(kill(child, SIGSTOP));
	CHECK(waitpid(child, &status, WUNTRACED) == child);
	early();
	put(bell[1], "go");
	last();
	usleep(100000);
	CHECK(waitpid(child, &status, WNOHANG | WUNTRACED) == 0);
	SYS(kill(child, SIGCONT));
	CHECK(waitpid(child, &status, 0) == child && status == 0);
}

/* The end of the discarded twin must not release the mutex. */
FIXTURE(unfit_timer)
{
	pthread_mutex_t *m = robust();
	timer_t timer;

	early();
	CHECK(!pthread_mutex_lock(m));
	SYS(timer_create(CLOCK_MONOTONIC, NULL, &timer));
	last();
	SYS(timer_delete(timer));
	CHECK(m->__data.__lock == getpid());
}

FIXTURE(unfit_terminal)
{
	int fd;

	early();
	fd = SYS(open("/dev/ptmx", O_RDWR | O_NOCTTY));
	last();
	SYS(close(fd));
}

FIXTURE(unfit_deleted_directory)
{
	struct stat st;
	int fd;

	early();
	fd = SYS(mkdir("d", 0700) ?: open("d", O_RDONLY));
	SYS(rmdir("d"));
	last();
	CHECK(!fstat(fd, &st) && st.st_nlink == 0);
}

FIXTURE(unfit_orphan)
{
	pid_t child;

	early();
	if (!(child = SYS(fork())))
		_exit(CHILD() < 0);
	SYS(waitpid(child, NULL, 0));
	last();
}

/* The program has ended, so its file can be written to; its twin still runs it. */
FIXTURE(unfit_rewritten_program)
{
	pid_t child;
	char c;
	int fd;

	CHECK(!system("cp /bin/cases program"));
	if (!(child = SYS(fork())))
		SYS(execl("./program", "program", "only_sleeps", NULL));
	usleep(200000);
	early();
	SYS(kill(child, SIGKILL));
	SYS(waitpid(child, NULL, 0));
	SYS(pwrite(fd = SYS(open("program", O_RDWR)), "x", 1, 0));
	last();
	CHECK(pread(fd, &c, 1, 0) == 1 && c == 'x');
}

FIXTURE(only_sleeps)
{
	for (;;)
		pause();
}
