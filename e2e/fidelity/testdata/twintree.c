/* Processes and threads that begin, end and change. */
#include "twins.h"
#include <grp.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/rseq.h>

static volatile int caught[NSIG];

static void count(int signal) { caught[signal]++; }

static int ends_with(pid_t child, int status)
{
	int got;

	return SYS(waitpid(child, &got, 0)) == child && got == status;
}

/* In a child: returns once the parent has called wake. */
static void doze(int line[2])
{
	put(line[1], ".");
	CHECK(got(line[1], "!"));
}

static int wake(int line[2], pid_t child)
{
	put(line[0], "!");
	return ends_with(child, 0);
}

FIXTURE(fits_children)
{
	char *same = map(300, MAP_PRIVATE, -1, 's'), *own = map(2, MAP_PRIVATE, -1, 'p'), *wiped = map(1, MAP_PRIVATE, -1, 'w'), *away = map(1, MAP_PRIVATE, -1, 'a');
	char *shared, *old = map(1, MAP_SHARED, -1, 'o');
	pid_t child, grandchild;
	int line[2];

	SYS(madvise(wiped, PAGE, MADV_WIPEONFORK));
	SYS(madvise(away, PAGE, MADV_DONTFORK));
	early();
	shared = map(3, MAP_SHARED, -1, 'n');
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, line));
	if (!(child = SYS(fork()))) {
		memset(own, 'c', PAGE);
		SYS(madvise(own + PAGE, PAGE, MADV_DONTNEED));
		grandchild = CHILD(SYS(setpgid(0, 0)));
		SYS(setsid());
		doze(line);
		CHECK(all(same, 300, 's') && all(own, 1, 'c') && all(own + PAGE, 1, 0) && all(wiped, 1, 0) && msync(away, PAGE, MS_ASYNC) && all(shared, 3, 'm'));
		CHECK(getsid(0) == getpid() && getsid(grandchild) == getsid(getppid()) && getpgid(grandchild) == grandchild);
		old[0] = 'x';
		SYS(kill(grandchild, SIGKILL));
		_exit(!ends_with(grandchild, SIGKILL));
	}
	CHECK(got(line[0], "."));
	memset(same + PAGE, 't', PAGE);
	last();
	memset(shared, 'm', 3 * PAGE);
	CHECK(wake(line, child) && old[0] == 'x' && all(own, 2, 'p') && all(wiped, 1, 'w') && all(same + PAGE, 1, 't'));
}

static void *spin_on_stack(void *line)
{
	static __thread int local;

	local = 7;
	SYS(prctl(PR_SET_NAME, "worker"));
	doze(line);
	return (void *)(long)(local == 7 && sched_getcpu() >= 0);
}

FIXTURE(a_new_program)
{
	int line[2] = { -1, 50 };
	unsigned long vdso = getauxval(AT_SYSINFO_EHDR);
	char program[256] = "";
	struct timespec now;
	pthread_t thread;
	void *result;

	CHECK(!pthread_create(&thread, NULL, spin_on_stack, line) && !pthread_join(thread, &result) && result);
	SYS(readlink("/proc/self/exe", program, sizeof program - 1));
	SYS(clock_gettime(CLOCK_MONOTONIC, &now));
	_exit(!strstr(program, "/program") || memcmp((void *)vdso, "\177ELF", 4) || signal(SIGUSR1, SIG_DFL) != SIG_DFL || signal(SIGUSR2, SIG_DFL) != SIG_IGN ||
	      fcntl(51, F_GETFD) != -1 || geteuid() != 70);
}

/* Its program is set-user-ID. One child is new, and the other has a twin. */
FIXTURE(fits_exec)
{
	int lines[2][2], go[2];
	pid_t children[2];

	CHECK(!system("cp /bin/cases program; chown 70 program; chmod 4755 program"));
	signal(SIGUSR1, count);
	signal(SIGUSR2, SIG_IGN);
	SYS(pipe(go));
	for (int i = 0; i < 2; i++) {
		SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, lines[i]));
		if (!(children[i] = SYS(fork()))) {
			CHECK(i || got(go[0], "."));
			SYS(dup2(lines[i][1], 50));
			SYS(dup3(0, 51, O_CLOEXEC));
			SYS(setresuid(60, 60, 60));
			SYS(execl("./program", "program", "a_new_program", NULL));
		}
		if (!i)
			early();
	}
	put(go[1], ".");
	CHECK(got(lines[0][0], ".") && got(lines[1][0], "."));
	last();
	CHECK(wake(lines[0], children[0]) && wake(lines[1], children[1]));
}

static void leave(int signal) { _exit(9); }

FIXTURE(fits_ends)
{
	pid_t reaped = CHILD(CHILD(SYS(prctl(PR_SET_NAME, "orphan")))), exited = CHILD(signal(SIGTERM, leave)), killed = CHILD(), old, young;
	siginfo_t info;
	int before;

	SYS(prctl(PR_SET_CHILD_SUBREAPER, 1));
	if (!(old = SYS(fork())))
		_exit(1);
	SYS(waitid(P_PID, old, &info, WEXITED | WNOWAIT));
	early();
	signal(SIGCHLD, count);
	SYS(kill(reaped, SIGKILL));
	SYS(kill(exited, SIGTERM));
	SYS(kill(killed, SIGTERM));
	if (!(young = SYS(fork())))
		_exit(setuid(77) + 200);
	CHECK(ends_with(reaped, SIGKILL) && ends_with(old, 1 << 8));
	SYS(waitid(P_PID, exited, &info, WEXITED | WNOWAIT));
	SYS(waitid(P_PID, killed, &info, WEXITED | WNOWAIT));
	SYS(waitid(P_PID, young, &info, WEXITED | WNOWAIT));
	before = caught[SIGCHLD];
	last();
	CHECK(caught[SIGCHLD] == before && kill(reaped, 0) && kill(old, 0));
	CHECK(!waitid(P_PID, young, &info, WEXITED) && info.si_status == 200 && info.si_uid == 77);
	CHECK(ends_with(exited, 9 << 8) && ends_with(killed, SIGTERM) && waitpid(-1, NULL, WNOHANG) == 0);
}

/* The new thread gets the stack of the old one. */
FIXTURE(fits_threads)
{
	pthread_t threads[3];
	int lines[3][2];
	void *result;

	for (int i = 0; i < 3; i++) {
		SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, lines[i]));
		CHECK(!pthread_create(threads + i, NULL, spin_on_stack, lines[i]) && got(lines[i][0], "."));
		if (i)
			continue;
		early();
		put(lines[0][0], "!");
		CHECK(!pthread_join(threads[0], NULL));
	}
	last();
	for (int i = 1; i < 3; i++) {
		put(lines[i][0], "!");
		CHECK(!pthread_join(threads[i], &result) && result);
	}
}

FIXTURE(fits_settings)
{
	stack_t stack = { map(8, MAP_PRIVATE, -1, 0), 0, 8 * PAGE }, has;
	struct rlimit files, lower = { 100, 200 };
	char path[64];

	early();
	signal(SIGUSR1, count);
	SYS(sigaltstack(&stack, NULL));
	SYS(setrlimit(RLIMIT_NOFILE, &lower));
	SYS(nice(3));
	SYS(chdir("/gate"));
	SYS(prctl(PR_SET_PDEATHSIG, SIGUSR2));
	SYS(prctl(PR_SET_DUMPABLE, 0));
	umask(027);
	CHECK(!system("echo 300 >/proc/$PPID/oom_score_adj"));
	last();
	CHECK(!raise(SIGUSR1) && caught[SIGUSR1] == 1 && !sigaltstack(NULL, &has) && has.ss_sp == stack.ss_sp && nice(0) == 3 && umask(0) == 027);
	CHECK(!getrlimit(RLIMIT_NOFILE, &files) && files.rlim_max == 200 && !strcmp(getcwd(path, sizeof path), "/gate") && !prctl(PR_GET_DUMPABLE));
}

FIXTURE(fits_root_for_a_moment)
{
	char path[64];

	SYS(mkdir("home", 0700) | chown("home", 61, 61) | seteuid(60));
	early();
	SYS(seteuid(0) ?: chdir("home") ?: seteuid(61));
	last();
	CHECK(geteuid() == 61 && strstr(getcwd(path, sizeof path), "/home") && open("/cases/f", O_CREAT, 0) == -1 && !seteuid(0));
}

/* As a server's child for one client does. */
FIXTURE(fits_sandbox)
{
	struct sock_filter rules[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_getppid, 0, 1), BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | EDOM),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};
	gid_t groups[] = { 5, 6 };
	int line[2];
	pid_t child;

	early();
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, line));
	SYS(mkdir("jail", 0755));
	if (!(child = SYS(fork()))) {
		SYS(chroot("jail") | chdir("/"));
		SYS(prctl(PR_CAPBSET_DROP, 5));
		SYS(setgroups(2, groups) | setgid(90) | setuid(91));
		SYS(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0));
		SYS(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){ 4, rules }));
		SYS(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ 40, 40 }));
		doze(line);
		_exit(!setuid(0) || getgid() != 90 || getgroups(2, groups) != 2 || syscall(SYS_getppid) != -1 || !access("/bin", F_OK) || prctl(PR_CAPBSET_READ, 5));
	}
	CHECK(got(line[0], "."));
	last();
	CHECK(wake(line, child));
}

/* Its twin executes the program with other credentials than it did, and has its memory map open. */
FIXTURE(fits_exec_with_another_group)
{
	struct rlimit stack;
	char c;

	SYS(getrlimit(RLIMIT_STACK, &stack));
	if (getenv("AGAIN")) {
		CHECK(dup2(SYS(open("/proc/self/maps", O_RDONLY)), 100) == 100);
		last();
		CHECK(!getrlimit(RLIMIT_STACK, &stack) && stack.rlim_cur == 64 << 20 && read(100, &c, 1) == 1);
		return;
	}
	stack.rlim_cur = 64 << 20;
	SYS(dup2(SYS(open("/proc/self/maps", O_RDONLY | O_CLOEXEC)), 100) | setrlimit(RLIMIT_STACK, &stack));
	SYS(setresgid(0, 5, 0));
	early();
	SYS(setresgid(0, 0, 0) | setenv("AGAIN", "1", 1));
	SYS(execl("/bin/cases", "cases", "fits_exec_with_another_group", NULL));
}

/* An exec of its twin would end the memory map that it has open. */
FIXTURE(unfit_renamed_program)
{
	int maps;
	char c;

	if (!getenv("AGAIN")) {
		CHECK(!system("cp /bin/cases copy") && !setenv("AGAIN", "1", 1));
		SYS(execl("./copy", "cases", "unfit_renamed_program", NULL));
	}
	maps = SYS(open("/proc/self/maps", O_RDONLY));
	early();
	SYS(rename("copy", "copy.old"));
	last();
	CHECK(read(maps, &c, 1) == 1);
}

/* The mapping with the parent's area for restartable sequences changes, and then it forks. */
FIXTURE(fits_rseq_of_a_child)
{
	char *area = (char *)__builtin_thread_pointer() + __rseq_offset;
	int go[2], status;

	SYS(pipe(go));
	early();
	SYS(madvise((void *)((long)area & -PAGE), PAGE, MADV_DONTDUMP));
	if (!SYS(fork()))
		_exit(!got(go[0], ".") || syscall(SYS_rseq, area, 32, 0, RSEQ_SIG) != -1 || errno != EBUSY);
	last();
	put(go[1], ".");
	CHECK(wait(&status) > 0 && status == 0 && syscall(SYS_rseq, area, 32, 0, RSEQ_SIG) == -1 && errno == EBUSY);
}

static void stop_and_continue(pid_t pid)
{
	SYS(kill(pid, SIGSTOP)), SYS(waitpid(pid, NULL, WUNTRACED)), SYS(kill(pid, SIGCONT));
}

/* A process and its new child have both continued, and neither's parent has heard of it. */
FIXTURE(unfit_continued_child)
{
	int go[2], back[2], status;
	pid_t child;

	SYS(pipe(go) | pipe(back));
	if (!(child = SYS(fork()))) {
		CHECK(got(go[0], "."));
		stop_and_continue(child = CHILD());
		put(back[1], ".");
		CHECK(got(go[0], "."));
		_exit(waitpid(child, NULL, WCONTINUED | WNOHANG) != child);
	}
	stop_and_continue(child);
	early();
	put(go[1], ".");
	CHECK(got(back[0], "."));
	last();
	put(go[1], ".");
	CHECK(waitpid(child, &status, 0) == child && status == 0);
}

FIXTURE(unfit_signal_over_the_limit)
{
	siginfo_t info;
	sigset_t set;

	sigemptyset(&set), sigaddset(&set, SIGUSR1), sigprocmask(SIG_BLOCK, &set, NULL);
	early();
	SYS(sigqueue(getpid(), SIGUSR1, (union sigval){ 42 })), SYS(setrlimit(RLIMIT_SIGPENDING, &(struct rlimit){}));
	last();
	CHECK(sigtimedwait(&set, &info, &(struct timespec){}) == SIGUSR1 && info.si_value.sival_int == 42);
}

FIXTURE(unfit_unlocked_mapping)
{
	char *at;

	SYS(mlockall(MCL_FUTURE));
	early();
	SYS(munlock(at = (char *)SYS(mmap((void *)0x10000000, PAGE, RW, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)), PAGE));
	last();
	SYS(madvise(at, PAGE, MADV_DONTNEED));
}
