// What every actor observes, and the helpers of the kinds.
#include "program.h"

#include <sched.h>
#include <sys/personality.h>
#include <sys/resource.h>
#include <sys/utsname.h>

void fill(void *p, size_t size, unsigned seed) {
	for (size_t i = 0; i < size; i++) ((char *)p)[i] = 'a' + (seed + i + i / 251) % 26;
}

unsigned digest(const void *p, size_t size) { // FNV-1a
	unsigned sum = 2166136261;
	while (size--) sum = (sum ^ *(unsigned char *)p++) * 16777619;
	return sum;
}

void put(int fd, size_t size) {
	char *data = malloc(size + 1);
	fill(data, size, serial());
	MUST(write(fd, data, size));
	free(data);
}

bool readable(int fd, int milliseconds) { return poll(&(struct pollfd){fd, POLLIN}, 1, milliseconds) > 0; }

void see_data(int fd) {
	static char data[1 << 18];
	for (int reads = 0; reads < 20 && readable(fd, 0); reads++) {
		long n = read(fd, data, sizeof data);
		n < 0 ? say("  read: %m") : say("  read %ld bytes, digest %08x", n, digest(data, n));
		if (n <= 0) break;
	}
}

void see_path(const char *path) {
	char text[512] = "";
	int fd = open(path, O_RDONLY);
	if (fd < 0 || read(fd, text, sizeof text - 1) < 0) say("  %s: %m", path);
	for (char *c = text; (c = strchr(c, '\n'));) *c = ' ';
	say("  %s: %s", path, text);
	close(fd);
}

void await_state(pid_t pid, char state) {
	char path[64], text[512];
	sprintf(path, "/proc/%d/stat", pid);
	for (;; usleep(200)) {
		int fd = MUST(open(path, O_RDONLY));
		text[MUST(read(fd, text, sizeof text - 1))] = 0;
		close(fd);
		if (strrchr(text, ')')[2] == state) return;
	}
}

static int prctl_int(int option) {
	int value;
	return prctl(option, &value) ? -1 : value;
}

static void see_signals(void) {
	sigset_t mask;
	siginfo_t info;
	stack_t stack;
	sigprocmask(0, NULL, &mask);
	sigaltstack(NULL, &stack);
	say("  blocked %016lx, alternate stack %zu %d", *(unsigned long *)&mask, stack.ss_size, stack.ss_flags);
	sigfillset(&mask);
	sigdelset(&mask, SIGUSR2); // wakes actors
	while (sigtimedwait(&mask, &info, &(struct timespec){0}) > 0)
		say("  pending signal %d, code %d, value %d, from %d", info.si_signo, info.si_code, info.si_code == SI_QUEUE ? info.si_int : 0,
		    info.si_code == SI_QUEUE || info.si_signo == SIGCHLD ? who(info.si_pid) : 0);
}

void see_thread(void) {
	char text[256] = "";
	gid_t groups[8];
	cpu_set_t cpus;
	struct utsname host;
	struct rlimit limit;
	int policy = 0;
	mode_t mask = umask(0);

	umask(mask);
	say("  is %d of %d, child of %d, group %d, session %d", who(gettid()), who(getpid()), who(getppid()), who(getpgrp()), who(getsid(0)));
	say("  user %d, group %d, %d groups, umask %o, in %s", getuid(), getgid(), getgroups(8, groups), mask, getcwd(text, sizeof text) ?: "nothing");
	prctl(PR_GET_NAME, text);
	sched_getaffinity(0, sizeof cpus, &cpus);
	syscall(SYS_get_mempolicy, &policy, NULL, 0, NULL, 0);
	say("  name %s, nice %d, scheduler %d, I/O priority %ld, pinned %d, memory policy %d, personality %x", text, getpriority(PRIO_PROCESS, 0),
	    sched_getscheduler(0), syscall(SYS_ioprio_get, 1, 0), CPU_COUNT(&cpus) == 1, policy, personality(0xffffffff));
	say("  slack %d, death signal %d, subreaper %d, dumpable %d, keeps capabilities %d, no new privileges %d, no huge pages %d, on memory errors %d",
	    prctl(PR_GET_TIMERSLACK), prctl_int(PR_GET_PDEATHSIG), prctl_int(PR_GET_CHILD_SUBREAPER), prctl(PR_GET_DUMPABLE), prctl(PR_GET_KEEPCAPS),
	    prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0), prctl(PR_GET_THP_DISABLE, 0, 0, 0, 0), prctl(PR_MCE_KILL_GET, 0, 0, 0, 0));
	getrlimit(RLIMIT_MSGQUEUE, &limit);
	uname(&host);
	say("  limit %lu, domain %s", limit.rlim_cur, host.domainname);
	see_path("/proc/self/coredump_filter");
	see_path("/proc/self/oom_score_adj");
	see_signals();
}

void see_descriptors(void) {
	struct stat st, proc;
	MUST(stat("/proc", &proc));
	for (int fd = 3; fd < 1024; fd++)
		if (!fstat(fd, &st) && st.st_dev != proc.st_dev) // whose owners change with each lookup
			say("  descriptor %d: flags %o %d, mode %o, owner %d:%d, at %ld, signal %d", fd, fcntl(fd, F_GETFL) & ~0100000, fcntl(fd, F_GETFD), st.st_mode,
			    st.st_uid, st.st_gid, S_ISREG(st.st_mode) ? lseek(fd, 0, SEEK_CUR) : 0, fcntl(fd, F_GETSIG));
}
