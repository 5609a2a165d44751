// Settings of threads, children, terminals and job control.
#include "program.h"

#include <pthread.h>
#include <pty.h>
#include <sched.h>
#include <sys/personality.h>
#include <sys/resource.h>

static void set_file(const char *path, int value) {
	int fd = open(path, O_WRONLY); // not after a change of user
	if (fd >= 0) dprintf(fd, "%d", value), close(fd);
}

// Every actor observes these.
KIND(settings, 0) {
	char name[16];
	cpu_set_t cpus;
	struct rlimit limit;
	for (int n = 1 + below(5); n; n--) switch (below(16)) {
		case 0: sprintf(name, "actor %d", serial()), MUST(prctl(PR_SET_NAME, name)); break;
		case 1: setpriority(PRIO_PROCESS, 0, 1 + below(3)); break;
		case 2: MUST(sched_setscheduler(0, SCHED_BATCH | MAYBE(SCHED_RESET_ON_FORK), &(struct sched_param){0}) && errno != EPERM ? -1 : 0); break;
		case 3: MUST(syscall(SYS_ioprio_set, 1, 0, ONE_OF(3 << 13, 2 << 13 | 6))); break;
		case 4:
			CPU_ZERO(&cpus);
			CPU_SET(0, &cpus);
			MUST(sched_setaffinity(0, sizeof cpus, &cpus));
			break;
		case 5: MUST(prctl(PR_SET_TIMERSLACK, 1000 + below(100000))); break;
		case 6: MUST(personality(ONE_OF(ADDR_NO_RANDOMIZE, STICKY_TIMEOUTS))); break;
		case 7: syscall(SYS_set_mempolicy, 3, &(unsigned long){1}, 2); break; // interleave, where the kernel has NUMA
		case 8: set_file("/proc/self/coredump_filter", 1 + below(63)); break;
		case 9: set_file("/proc/self/oom_score_adj", 100 + below(500)); break;
		case 10: MUST(prctl(PR_SET_CHILD_SUBREAPER, 1)); break;
		case 11: MUST(prctl(ONE_OF(PR_SET_NO_NEW_PRIVS, PR_SET_THP_DISABLE, PR_SET_KEEPCAPS), 1, 0, 0, 0)); break;
		case 12: MUST(prctl(PR_SET_PDEATHSIG, SIGPWR)); break;
		case 13: MUST(prctl(PR_MCE_KILL, PR_MCE_KILL_SET, below(2), 0, 0)); break;
		case 14: MUST(prctl(PR_SET_DUMPABLE, below(2))); break;
		case 15:
			getrlimit(RLIMIT_MSGQUEUE, &limit);
			limit.rlim_cur -= below(100);
			MUST(setrlimit(RLIMIT_MSGQUEUE, &limit));
		}
}

static void see_report(pid_t pid) {
	siginfo_t info = {0};
	SEE(waitid(P_PID, pid, &info, WEXITED | WSTOPPED | WCONTINUED | WNOHANG));
	say("  of %d: code %d, status %d", who(info.si_pid), info.si_code, info.si_status);
}

static void see_child(const long *a) {
	see_report(a[0]);
	see_report(a[0]);
	SEE(who(getpgid(a[0])));
	SEE(who(getsid(a[0])));
	if (a[1]) await_state(a[0], a[1]);
}

KIND(child, 0) {
	int how = below(5), group = below(3), status = below(100), reported = below(2);
	siginfo_t info;
	pid_t pid = spawn();
	if (!pid) {
		if (group) group == 1 ? setpgid(0, 0) : setsid();
		if (how == 0) _exit(status);
		idle();
	}
	if (how) await_pause(pid);
	if (how == 1) MUST(kill(pid, SIGKILL));
	if (how == 2 || how == 3) MUST(kill(pid, SIGSTOP));
	if (how != 4) MUST(waitid(P_PID, pid, &info, WEXITED | WSTOPPED | (how == 2 && reported ? 0 : WNOWAIT)));
	if (how == 3) MUST(kill(pid, SIGCONT)), MUST(waitid(P_PID, pid, &info, WCONTINUED | (reported ? 0 : WNOWAIT))), await_pause(pid);
	OWN(see_child, pid, how < 2 ? 0 : "TSS"[how - 2]);
}

static void see_new_pid(const long *a) {
	pid_t pid = spawn();
	if (!pid) _exit(0);
	waitpid(pid, NULL, 0);
	SEE(pid > a[0]);
}

KIND(pid_counter, 0) {
	pid_t pid = 0;
	for (int i = 0; i < 30; i++) {
		if (!(pid = MUST(fork()))) _exit(0);
		waitpid(pid, NULL, 0);
	}
	OWN(see_new_pid, pid);
}

// settle waits until the kernel's worker has passed on what was written to a terminal: poll does, where nothing can be read.
static void settle(int master, int slave) {
	for (int i = 0; i < 2; i++) readable(slave, 20), readable(master, 20);
	usleep(20000);
}

static void see_stream(int fd) {
	char data[8192];
	long all = 0;
	for (long n; readable(fd, 50) && (n = read(fd, data + all, sizeof data - all)) > 0;) all += n;
	say("  %ld bytes, digest %08x", all, digest(data, all));
}

static void see_terminal(const long *a) {
	struct termios t;
	struct winsize size;
	SEE(tcgetattr(a[1], &t));
	SEE(ioctl(a[1], TIOCGWINSZ, &size));
	say("  modes %x %x %x, %d by %d", t.c_iflag, t.c_oflag, t.c_lflag, size.ws_row, size.ws_col);
	see_stream(a[0]);
	MUST(write(a[0], "\177end\n", 5));
	settle(a[0], a[1]);
	t.c_lflag & ICANON ? see_data(a[1]) : see_stream(a[1]);
	see_stream(a[0]);
}

KIND(terminal, 0) {
	int master, slave;
	struct termios t;
	MUST(openpty(&master, &slave, NULL, NULL, &(struct winsize){10 + below(50), 40 + below(100)}));
	MUST(tcgetattr(slave, &t));
	if (!below(3)) cfmakeraw(&t);
	if (!below(3)) t.c_lflag &= ~ECHO;
	MUST(tcsetattr(slave, TCSANOW, &t));
	if (below(2)) MUST(write(slave, "output\nmore", 11));
	if (below(2)) MUST(write(master, "one line\nanother\n", 17));
	if (below(2)) MUST(write(master, "half a li", 9));
	settle(master, slave);
	OWN(see_terminal, master, slave);
}

static void job(int slave, bool reads) {
	sigset_t none;
	char byte;
	sigemptyset(&none);
	setpgid(0, 0);
	signal(SIGINT, SIG_DFL);
	sigprocmask(SIG_SETMASK, &none, NULL);
	while (reads) read(slave, &byte, 1);
	idle();
}

// shell leads a session with a job in the foreground, and one that is stopped for reading in the background. It answers one request.
static void shell(int slave, int link) {
	siginfo_t info = {0};
	char byte;
	MUST(setsid());
	MUST(ioctl(slave, TIOCSCTTY, 0));
	pid_t front = spawn();
	if (!front) job(slave, false);
	await_pause(front);
	MUST(tcsetpgrp(slave, front));
	pid_t back = spawn();
	if (!back) job(slave, true);
	MUST(waitid(P_PID, back, &info, WSTOPPED));
	MUST(write(link, "", 1));
	MUST(read(link, &byte, 1));
	SEE(who(tcgetpgrp(slave)));
	SEE(who(tcgetsid(slave)));
	see_report(back);
	await_state(back, 'T');
	MUST(write(link, "", 1));
	SEE(waitid(P_PID, front, &info, WEXITED | WSTOPPED));
	say("  the key gave code %d, status %d", info.si_code, info.si_status);
	MUST(write(link, "", 1));
	idle();
}

static void see_jobs(const long *a) {
	char byte;
	MUST(write(a[1], "", 1));
	if (readable(a[1], 5000)) MUST(read(a[1], &byte, 1));
	MUST(write(a[0], &(char){a[2]}, 1));
	readable(a[1], 5000);
}

KIND(job_control, 0) {
	int master, slave, link[2];
	char byte;
	MUST(openpty(&master, &slave, NULL, NULL, NULL));
	MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, link));
	if (!spawn()) shell(slave, link[1]);
	MUST(read(link[0], &byte, 1));
	if (below(2)) close(slave);
	OWN(see_jobs, master, link[0], ONE_OF(3, 26)); // ^C, ^Z
}

// A thread that has left something of its process's.
static struct {
	int leave, link[2];
} apart;

static void *go_apart(void *unused) {
	char text[64] = "";
	struct stat own, process;
	MUST(unshare(apart.leave));
	if (apart.leave == CLONE_FS) MUST(chdir("/etc"));
	MUST(write(apart.link[1], "", 1));
	MUST(read(apart.link[1], text, 1));
	stat("/proc/thread-self/ns/net", &own), stat("/proc/self/ns/net", &process);
	say("  in %s, same network %d, same descriptors %d", getcwd(text, sizeof text), own.st_ino == process.st_ino, !syscall(SYS_kcmp, getpid(), gettid(), 2, 0, 0));
	MUST(write(apart.link[1], "", 1));
	idle();
}

static void see_apart(const long *a) {
	MUST(write(apart.link[0], "", 1));
	readable(apart.link[0], 5000);
}

static void thread_apart(int leave) {
	pthread_t thread;
	char byte;
	apart.leave = leave;
	MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, apart.link));
	pthread_create(&thread, NULL, go_apart, NULL);
	MUST(read(apart.link[0], &byte, 1));
	OWN(see_apart);
}

KIND(thread_with_own_directory, RARE) { thread_apart(CLONE_FS); }
KIND(thread_with_own_descriptors, RARE) { thread_apart(CLONE_FILES); }
KIND(thread_with_own_network, RARE | ROOT) { thread_apart(CLONE_NEWNET); }
