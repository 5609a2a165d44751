/* A process sleeps while it is dumped ahead. Before the freeze it runs, or another one changes it. See ahead_test.go. */
#include "case.h"
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <sys/epoll.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/shm.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <xmmintrin.h>

#define HOUR (&(struct timespec){ 3600, 0 })

static int bell[2];
static pid_t sleeper;

static char doze(void)
{
	char word = 0;

	while (read(bell[0], &word, 1) != 1)
		CHECK(errno == EINTR);
	return word;
}

/* SLEEPER runs statements in a child, which has to come to rest in them. */
#define SLEEPER(...) do { \
	SYS(pipe(bell)); \
	if (!(sleeper = SYS(fork()))) { __VA_ARGS__; _exit(0); } } while (0)

static const char *of(pid_t pid, const char *name)
{
	static char text[4096];
	int fd;

	snprintf(text, sizeof text, "/proc/%d/%s", pid, name);
	fd = SYS(open(text, O_RDONLY));
	text[SYS(read(fd, text, sizeof text - 1))] = 0;
	close(fd);
	return text;
}

static char state(pid_t pid) { return strrchr(of(pid, "stat"), ')')[2]; }

static void await_state(pid_t pid, char wanted)
{
	for (int i = 0; state(pid) != wanted; i++)
		CHECK(i < 2000), usleep(10000);
}

static void tell(const char *word)
{
	char path[64];

	snprintf(path, sizeof path, "/gate/%s.%d", word, getpid());
	close(SYS(creat(path, 0666)));
}

/* Returns after the dump ahead. */
static void ahead(void)
{
	usleep(200000);
	await_state(sleeper, 'S');
	tell("asleep");
	while (access("/gate/open", F_OK))
		usleep(20000);
}

/* The freeze comes during this. */
static void freeze(void)
{
	tell("changed");
	migration();
}

static void wake(void)
{
	int status;

	put(bell[1], ".");
	CHECK(waitpid(sleeper, &status, 0) == sleeper && status == 0);
}

static void poke(void *at, int value)
{
	SYS(process_vm_writev(sleeper, &(struct iovec){ &value, sizeof value }, 1, &(struct iovec){ at, sizeof value }, 1, 0));
}

static long milliseconds(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* The images of these still hold. */

FIXTURE(kept_memory)
{
	static volatile int of_the_file = 1;
	volatile int *anonymous = (int *)SYS(mmap(NULL, 8 << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));

	SLEEPER(of_the_file = 2, memset((void *)anonymous, 1, 8 << 20), doze(), CHECK(of_the_file == 3 && anonymous[9999] == 4 && anonymous[0] == 0x01010101));
	ahead();
	poke((void *)&of_the_file, 3), poke((void *)(anonymous + 9999), 4);
	freeze(), wake();
}

FIXTURE(kept_descriptors)
{
	int file = SYS(open("file", O_CREAT | O_RDWR | O_CLOEXEC, 0600)), set = SYS(epoll_create1(0)), pair[2];

	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair));
	SLEEPER(SYS(lockf(file, F_TLOCK, 0)), doze();
		CHECK(lseek(file, 0, SEEK_CUR) == 7 && fcntl(file, F_GETFD) == FD_CLOEXEC && !fcntl(set, F_GETFD));
		CHECK(epoll_wait(set, &(struct epoll_event){}, 1, 0) == 1 && got(pair[0], "late")));
	ahead();
	put(file, "12345"), put(pair[1], "late");
	SYS(epoll_ctl(set, EPOLL_CTL_ADD, pair[0], &(struct epoll_event){ EPOLLIN }));
	freeze();
	put(file, "67");
	CHECK(lockf(file, F_TLOCK, 0) == -1);
	wake();
}

FIXTURE(kept_files)
{
	int file = SYS(open("mapped", O_CREAT | O_RDWR, 0600));
	char *text, path[256];

	put(file, "old"), SYS(mkdir("before", 0700));
	SLEEPER(text = (char *)SYS(mmap(NULL, 4096, PROT_READ, MAP_SHARED, file, 0)), close(file), SYS(chdir("before")), doze();
		CHECK(!strcmp(text, "old and new") && strstr(getcwd(path, sizeof path), "/after")));
	ahead();
	put(file, " and new"), close(file), SYS(unlink("mapped")), SYS(rename("before", "after"));
	freeze(), wake();
}

FIXTURE(kept_shared_memory)
{
	volatile int *both = (int *)SYS(mmap(NULL, 8192, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
	volatile int *left = (int *)SYS(mmap(NULL, 8192, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
	volatile int *segment = (int *)SYS(shmat(SYS(shmget(IPC_PRIVATE, 8192, 0600)), NULL, 0));

	SLEEPER(doze(), CHECK(both[0] == 1 && both[1024] == 2 && left[1024] == 3 && segment[1024] == 4));
	ahead();
	both[0] = 1, left[1024] = 3, segment[1024] = 4;
	SYS(munmap((void *)left, 8192)), SYS(shmdt((void *)segment));
	freeze();
	both[1024] = 2;
	wake();
}

/* Each open file keeps its flags and its holders, although a dump has few of them. */
FIXTURE(kept_stateless_files)
{
	int first = SYS(open("/dev/null", O_RDWR)), shared = SYS(open("/dev/null", O_RDWR)), own, twice, again, appends, locked;

	SLEEPER(own = SYS(open("/dev/null", O_RDWR | O_CLOEXEC)), twice = SYS(open("/dev/null", O_RDWR)), again = SYS(dup(twice));
		appends = SYS(open("/dev/null", O_WRONLY | O_APPEND)), locked = SYS(open("/dev/full", O_RDWR)), SYS(flock(locked, LOCK_EX));
		doze(), SYS(fcntl(twice, F_SETFL, O_NONBLOCK));
		CHECK(fcntl(again, F_GETFL) & O_NONBLOCK && fcntl(shared, F_GETFL) & O_NONBLOCK && fcntl(appends, F_GETFL) & O_APPEND);
		CHECK(!((fcntl(own, F_GETFL) | fcntl(first, F_GETFL)) & (O_NONBLOCK | O_APPEND)) && fcntl(own, F_GETFD) == FD_CLOEXEC));
	ahead(), freeze();
	SYS(fcntl(shared, F_SETFL, O_NONBLOCK));
	CHECK(flock(SYS(open("/dev/full", O_RDWR)), LOCK_EX | LOCK_NB) == -1);
	wake();
}

/* The agent reads these under the freeze. */
FIXTURE(kept_settings)
{
	const int of_thread = 1, idle = 3 << 13;
	cpu_set_t one = {};

	SLEEPER(doze(), sched_getaffinity(0, sizeof one, &one), CHECK(CPU_COUNT(&one) == 1 && syscall(SYS_ioprio_get, of_thread, 0) == idle));
	ahead();
	CPU_SET(sched_getcpu(), &one);
	SYS(sched_setaffinity(sleeper, sizeof one, &one)), SYS(syscall(SYS_ioprio_set, of_thread, sleeper, idle));
	freeze(), wake();
}

FIXTURE(kept_namespaces)
{
	char name[8];

	SLEEPER(SYS(unshare(CLONE_NEWUTS | CLONE_NEWNS)), SYS(sethostname("own", 3)), doze(), gethostname(name, sizeof name), CHECK(!strcmp(name, "own")));
	ahead(), freeze(), wake();
}

/* Its child ends after the dump ahead, and leaves it a grandchild. */
FIXTURE(kept_children)
{
	int status;

	SLEEPER(SYS(prctl(PR_SET_CHILD_SUBREAPER, 1));
		if (!SYS(fork())) {
			while (access("/gate/open", F_OK))
				usleep(20000);
			if (!SYS(fork()))
				while (access("end", F_OK))
					usleep(20000);
			_exit(7);
		}
		doze(), CHECK(wait(&status) > 0 && WEXITSTATUS(status) == 7 && wait(&status) > 0 && WEXITSTATUS(status) == 7));
	ahead(), usleep(300000), freeze();
	close(SYS(creat("end", 0600))), wake();
}

static void *waits_for_events(void *unused)
{
	epoll_wait(epoll_create1(0), &(struct epoll_event){}, 1, 3600000);
	CHECK(!"it returned");
	return NULL;
}

static void deny_getppid(void)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_getppid, 0, 1),
		BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | EPERM), BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};

	SYS(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){ 4, code }));
}

FIXTURE(kept_threads_and_filter)
{
	SLEEPER(pthread_create(&(pthread_t){ 0 }, NULL, waits_for_events, NULL), deny_getppid(), doze(), CHECK(syscall(SYS_getppid) == -1));
	ahead(), freeze();
	CHECK(syscall(SYS_getppid) > 0);
	wake();
}

static void nothing(int signal) {}

enum { HELD = 1500, SLACK = 500 }; /* ms */

FIXTURE(kept_sleep)
{
	struct timespec left;

	SLEEPER(signal(SIGUSR1, nothing), CHECK(nanosleep(HOUR, &left) == -1), CHECK(left.tv_sec * 1000 + left.tv_nsec / 1000000 < 3600000 - HELD - SLACK));
	usleep(SLACK * 1000), ahead(), usleep(HELD * 1000), freeze();
	await_state(sleeper, 'S'), kill(sleeper, SIGUSR1), wake();
}

FIXTURE(kept_poll)
{
	long begin, slept, left;

	SLEEPER(poll(&(struct pollfd){ bell[0], POLLIN }, 1, 3600000));
	await_state(sleeper, 'S');
	begin = milliseconds();
	ahead(), usleep(HELD * 1000);
	slept = milliseconds() - begin;
	freeze(), await_state(sleeper, 'S');
	CHECK(sscanf(of(sleeper, "syscall"), "7 %*x %*x %lx", &left) == 1 && left < 3600000 - slept + HELD - SLACK);
	wake();
}

/* The container has no other System V object. */
FIXTURE(late_namespaces)
{
	char text[16] = "";
	int set, sysctl;

	SLEEPER(doze());
	ahead();
	set = SYS(semget(IPC_PRIVATE, 1, 0600));
	SYS(semctl(set, 0, SETVAL, 7)), SYS(setdomainname("late", 4));
	sysctl = SYS(open("/proc/sys/net/core/somaxconn", O_WRONLY));
	put(sysctl, "77"), close(sysctl);
	freeze();
	CHECK(semctl(set, 0, GETVAL) == 7 && !getdomainname(text, sizeof text) && !strcmp(text, "late"));
	CHECK(got(SYS(open("/proc/sys/net/core/somaxconn", O_RDONLY)), "77\n"));
	wake();
}

/* These have to be dumped again. The audit compares what the cases do not. */

FIXTURE(woken_into_the_same_call)
{
	SLEEPER(while (doze() == '!') signal(SIGUSR1, nothing), umask(0123); CHECK(umask(0) == 0123 && signal(SIGUSR1, SIG_DFL) == nothing));
	ahead();
	put(bell[1], "!"), usleep(200000), await_state(sleeper, 'S');
	freeze(), wake();
}

static void *again[5];

static void jump(int signal)
{
	_MM_SET_ROUNDING_MODE(_MM_ROUND_UP);
	__builtin_longjmp(again, 1);
}

FIXTURE(woken_without_a_call)
{
	SLEEPER(sigaction(SIGUSR1, &(struct sigaction){ .sa_handler = jump, .sa_flags = SA_NODEFER }, NULL), __builtin_setjmp(again), doze();
		CHECK(_MM_GET_ROUNDING_MODE() == _MM_ROUND_UP));
	ahead();
	kill(sleeper, SIGUSR1), usleep(200000), await_state(sleeper, 'S');
	freeze(), wake();
}

#define CHANGED(name, setup, change, check) FIXTURE(changed_##name) { SLEEPER(setup, doze(), CHECK(check)); ahead(); change; freeze(); wake(); }

static struct rlimit limit = { 77, 99 };
static sigset_t signals;

static void write_to(const char *name, const char *text)
{
	char path[64];

	snprintf(path, sizeof path, "/proc/%d/%s", sleeper, name);
	put(SYS(open(path, O_WRONLY)), text);
}

CHANGED(limit, (void)0, SYS(prlimit(sleeper, RLIMIT_RTTIME, &limit, NULL)), !getrlimit(RLIMIT_RTTIME, &limit) && limit.rlim_max == 99)
CHANGED(priority, (void)0, SYS(setpriority(PRIO_PROCESS, sleeper, 11)), getpriority(PRIO_PROCESS, 0) == 11)
CHANGED(policy, (void)0, SYS(sched_setscheduler(sleeper, SCHED_BATCH, &(struct sched_param){})), sched_getscheduler(0) == SCHED_BATCH)
CHANGED(reset, (void)0, SYS(sched_setscheduler(sleeper, SCHED_RESET_ON_FORK, &(struct sched_param){})), sched_getscheduler(0) == SCHED_RESET_ON_FORK)
CHANGED(score, (void)0, write_to("oom_score_adj", "888"), atoi(of(getpid(), "oom_score_adj")) == 888)
CHANGED(group, (void)0, SYS(setpgid(sleeper, 0)), getpgid(0) == getpid())
CHANGED(signal, (sigaddset(&signals, SIGUSR2), sigprocmask(SIG_BLOCK, &signals, NULL)), kill(sleeper, SIGUSR2), sigtimedwait(&signals, NULL, &(struct timespec){}) == SIGUSR2)
CHANGED(owner, (void)0, SYS(fcntl(bell[0], F_SETOWN, sleeper)), fcntl(bell[0], F_GETOWN) == getpid())

CHANGED(filter, (void)0, write_to("coredump_filter", "0x1f"), !strcmp(of(getpid(), "coredump_filter"), "0000001f\n"))

FIXTURE(changed_flags)
{
	int null = SYS(open("/dev/null", O_RDWR));

	SLEEPER(doze(), CHECK(fcntl(null, F_GETFL) & O_NONBLOCK));
	ahead();
	SYS(fcntl(null, F_SETFL, O_NONBLOCK)), close(null);
	freeze(), wake();
}

/* A debugger writes to a page that the sleeper had from its program. */
FIXTURE(changed_constant)
{
	static const char constants[3 << 12] = { 1 };
	char path[64];

	SLEEPER(doze(), CHECK(*(const volatile char *)(constants + 4096) == 'x'));
	ahead();
	snprintf(path, sizeof path, "/proc/%d/mem", sleeper);
	SYS(pwrite(SYS(open(path, O_WRONLY)), "x", 1, (off_t)(constants + 4096)));
	freeze(), wake();
}

static char untouched[1 << 20];

CHANGED(page, (void)0, poke(untouched + (1 << 19), 5), untouched[1 << 19] == 5)

FIXTURE(changed_first_page)
{
	char *empty = (char *)SYS(mmap(NULL, 1 << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0));

	SLEEPER(doze(), CHECK(empty[1 << 19] == 5));
	ahead();
	poke(empty + (1 << 19), 5);
	freeze(), wake();
}

static volatile char *private_copy(int file)
{
	volatile char *text = (char *)SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE, file, 0));

	text[0] = 'x';
	return text;
}

/* That drops the sleeper's copy of the page. */
FIXTURE(changed_by_truncation)
{
	int gone = SYS(open("gone", O_CREAT | O_RDWR, 0600)), anew = SYS(open("anew", O_CREAT | O_RDWR, 0600));
	volatile char *text;

	put(gone, "a"), put(anew, "a");
	SLEEPER(private_copy(gone), text = private_copy(anew), doze(), CHECK(text[0] == 'c'));
	ahead();
	SYS(ftruncate(gone, 0)), SYS(ftruncate(anew, 0)), SYS(pwrite(anew, "b", 1, 0));
	freeze();
	SYS(pwrite(anew, "c", 1, 0));
	wake();
}

FIXTURE(changed_timer)
{
	struct itimerval left;

	SLEEPER(alarm(3600), doze(), getitimer(ITIMER_REAL, &left), CHECK(left.it_value.tv_sec * 1000 + left.it_value.tv_usec / 1000 < 3600000 - HELD - SLACK));
	usleep(SLACK * 1000), ahead(), usleep(HELD * 1000), freeze(), wake();
}

FIXTURE(changed_end)
{
	int status;

	SLEEPER(doze());
	ahead();
	kill(sleeper, SIGKILL), await_state(sleeper, 'Z');
	freeze();
	CHECK(waitpid(sleeper, &status, 0) == sleeper && status == SIGKILL);
}

FIXTURE(changed_child)
{
	pid_t child;
	int status;

	SLEEPER(child = CHILD(), doze(), CHECK(waitpid(child, &status, WCONTINUED | WNOHANG) == child && WIFCONTINUED(status)));
	ahead();
	snprintf(untouched, 64, "task/%d/children", sleeper);
	child = atoi(of(sleeper, untouched));
	kill(child, SIGSTOP), await_state(child, 'T'), kill(child, SIGCONT), await_state(child, 'S');
	freeze(), wake();
}

/* Signals that cannot be blocked come while a process is stopped. The gate opens when the dump ahead has begun. */

static volatile int *traps;

static void count_trap(int signal) { ++*traps; }

FIXTURE(signalled_meanwhile)
{
	enum { N = 60 };
	static volatile int own;
	pid_t all[N];
	int hit = 0;

	SYS(pipe(bell));
	traps = &own;
	for (int i = 0; i < N; i++) {
		if ((all[i] = SYS(fork())))
			continue;
		signal(SIGTRAP, count_trap);
		if (i % 3 == 0)
			pthread_create(&(pthread_t){ 0 }, NULL, (void *(*)(void *))(void *)pause, NULL);
		doze();
		_exit(own);
	}
	for (int i = 0; i < N; i++)
		await_state(all[i], 'S');
	tell("asleep");
	while (access("/gate/open", F_OK)) /* asleep, it would be stopped itself */
		;
	tell("changed");
	for (int i = 0; i < N; i++) {
		for (long end = milliseconds() + 100 + 2000 * !i; milliseconds() < end;)
			if (state(all[i]) != 'S' && ++hit)
				break;
		for (int n = i / 4 * 6; n--;) /* to a later step each time */
			state(all[i]);
		if (i % 4 < 2)
			kill(all[i], SIGSTOP);
		if (i % 4)
			kill(all[i], i % 4 < 3 ? SIGCONT : SIGTRAP);
	}
	tell("signalled");
	migration();
	CHECK(hit > 0);
	for (int i = 0; i < N; i++)
		await_state(all[i], i % 4 ? 'S' : 'T'), kill(all[i], SIGCONT);
	for (int i = 0; i < N; i++)
		put(bell[1], ".");
	for (int i = 0, status; i < N; i++)
		CHECK(waitpid(all[i], &status, 0) == all[i] && WIFEXITED(status) && WEXITSTATUS(status) == (i % 4 == 3));
}

static void *exec_when_woken(void *unused)
{
	doze();
	execl("/bin/true", "true", NULL);
	_exit(1);
}

/* An exec waits until the tracer has reaped the other threads, and keeps it from seizing any more. */
FIXTURE(exec_meanwhile)
{
	char thread[32];
	int status;

	CHILD();
	SLEEPER(
		for (int i = 0; i < 800; i++)
			CHECK(!pthread_create(&(pthread_t){ 0 }, NULL, i < 799 ? (void *(*)(void *))(void *)pause : exec_when_woken, NULL));
		pause());
	while (!strstr(of(sleeper, "status"), "Threads:\t801\n"))
		usleep(10000);
	snprintf(thread, sizeof thread, "task/%d/stat", sleeper + 5);
	tell("asleep");
	while (access("/gate/open", F_OK))
		;
	tell("changed");
	while (strrchr(of(sleeper, thread), ')')[2] != 't')
		;
	put(bell[1], ".");
	CHECK(waitpid(sleeper, &status, 0) == sleeper && !status);
	tell("signalled");
	migration();
}

/* It is alone, and says so if its call ends. */
FIXTURE(alone_in_epoll)
{
	dprintf(1, "ready\n");
	waits_for_events(NULL);
}
