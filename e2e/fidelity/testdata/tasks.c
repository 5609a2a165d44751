/* The state of processes, threads, mappings, timers and namespaces. */
#include "case.h"
#include <mqueue.h>
#include <pthread.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/msg.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/shm.h>
#include <sys/syscall.h>
#include <time.h>

enum { PAGE = 4096, SYS_MSEAL = 462, MPOL_PREFERRED = 1, MPOL_BIND = 2, MPOL_INTERLEAVE = 3, MPOL_F_ADDR = 2 };

static void idle(void)
{
	for (;;)
		pause();
}

static void await_migrated(void)
{
	while (access("/migrated", F_OK))
		usleep(50000);
}

static void *mapped(long size, int flags)
{
	return (void *)SYS(mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_ANONYMOUS | flags, -1, 0));
}

static void *sleeper(void *unused)
{
	idle();
	return NULL;
}

/* A thread runs set up, meet(), and its checks. */
static pthread_barrier_t barrier;

static void meet(void)
{
	pthread_barrier_wait(&barrier);
	await_migrated();
}

static pthread_t started(void *(*run)(void *), void *argument)
{
	pthread_t thread;

	pthread_barrier_init(&barrier, NULL, 2);
	CHECK(!pthread_create(&thread, NULL, run, argument));
	pthread_barrier_wait(&barrier);
	return thread;
}

/* line_of returns the first line of a file that begins with key, after one that begins with from. */
static char *line_of(const char *path, const char *from, const char *key)
{
	char line[512];
	FILE *f = fopen(path, "r");
	int begun = 0;

	CHECK(f);
	while (fgets(line, sizeof line, f))
		if ((begun |= !strncmp(line, from, strlen(from))) && !strncmp(line, key, strlen(key)))
			return fclose(f), strdup(line);
	return fclose(f), "";
}

static char *smaps(void *address, const char *key)
{
	char from[32];

	sprintf(from, "%08lx-", (long)address);
	return line_of("/proc/self/smaps", from, key);
}

static void set_file(const char *path, const char *text)
{
	int fd = SYS(open(path, O_WRONLY));

	put(fd, text);
	close(fd);
}

CASE(anonymous_sync) /* the audit compares the flag */
{
	char *own = (char *)SYS(mmap(NULL, 1024 * PAGE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_SYNC, -1, 0));
	char *shared = (char *)SYS(mmap(NULL, 4 * PAGE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS | MAP_SYNC, -1, 0));

	memset(own, 'o', 1024 * PAGE), strcpy(shared, "shared");
	migration();
	CHECK(own[0] == 'o' && !memcmp(own, own + 1, 1024 * PAGE - 1) && !strcmp(shared, "shared"));
}

CASE(shared_code_first)
{
	void *code = (void *)SYS(mmap((void *)0x200000, 16 * PAGE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE, -1, 0));

	strcpy(code, "code");
	SYS(mprotect(code, 16 * PAGE, PROT_READ | PROT_EXEC));
	migration();
	CHECK(!strcmp(code, "code"));
}

static timer_t timer(clockid_t clock, int notify, int signal)
{
	timer_t t;

	SYS(timer_create(clock, &(struct sigevent){ .sigev_notify = notify, .sigev_signo = signal, ._sigev_un._tid = gettid() }, &t));
	return t;
}

static void arm(timer_t t, long ms)
{
	struct timespec every = { ms / 1000, ms % 1000 * 1000000 };

	SYS(timer_settime(t, 0, &(struct itimerspec){ every, every }, NULL));
}

static long left(timer_t t)
{
	struct itimerspec now;

	SYS(timer_gettime(t, &now));
	return now.it_value.tv_sec * 1000000000 + now.it_value.tv_nsec;
}

CASE(timer_main_thread)
{
	const clockid_t clocks[] = { CLOCK_MONOTONIC, CLOCK_REALTIME, CLOCK_BOOTTIME, CLOCK_TAI };
	sigset_t only;

	sigfillset(&only);
	sigprocmask(SIG_BLOCK, &only, NULL);
	CHECK(!pthread_create(&(pthread_t){ 0 }, NULL, sleeper, NULL));
	for (int i = 0; i < 4; i++)
		arm(timer(clocks[i], SIGEV_THREAD_ID, SIGRTMIN + i), 50);
	migration();
	for (int i = 0; i < 4; i++) {
		sigemptyset(&only);
		sigaddset(&only, SIGRTMIN + i);
		for (int n = 0; n < 6; n++)
			SYS(sigtimedwait(&only, NULL, &(struct timespec){ 10 }));
	}
}

static void *with_cpu_timers(void *unused)
{
	timer_t all[4];

	for (int i = 0; i < 4; i++)
		all[i] = timer(CLOCK_THREAD_CPUTIME_ID, i % 2 ? SIGEV_THREAD_ID : SIGEV_SIGNAL, SIGPROF);
	arm(all[0], 3600000), arm(all[1], 3600000);
	meet();
	CHECK(!left(all[2]) && !left(all[3]));
	arm(all[2], 3600000), arm(all[3], 3600000);
	for (int i = 0; i < 4; i++) {
		long before = left(all[i]);
		timer_t own = timer(CLOCK_THREAD_CPUTIME_ID, SIGEV_NONE, 0);

		for (arm(own, 3600000); left(own) > 3599980000000;)
			;
		CHECK(before - left(all[i]) >= 20000000);
	}
	return NULL;
}

CASE(timer_thread_cpu)
{
	pthread_t first = started(with_cpu_timers, NULL), second = started(with_cpu_timers, NULL);

	migration();
	pthread_join(first, NULL), pthread_join(second, NULL);
}

/* settings describes the calling thread. */
static char *settings(void)
{
	struct { unsigned size, policy; long flags; int nice; unsigned priority; long slice, deadline, period; } sched = {};
	cpu_set_t cpus;
	long nodes[16] = {};
	int policy = 0;
	char *text;

	SYS(sched_getaffinity(0, sizeof cpus, &cpus));
	SYS(syscall(SYS_sched_getattr, 0, &sched, sizeof sched, 0));
	syscall(SYS_get_mempolicy, &policy, nodes, 1024, 0, 0);
	SYS(asprintf(&text, "%lx %u %lx %d %ld %lx %d %x %d %lx %d %d %d %d", *(long *)&cpus, sched.policy, sched.flags, sched.nice, sched.slice,
		     syscall(SYS_ioprio_get, 1, 0), prctl(PR_GET_TIMERSLACK), personality(-1), policy, nodes[0], prctl(PR_MCE_KILL_GET, 0, 0, 0, 0),
		     prctl(PR_GET_SPECULATION_CTRL, 0, 0, 0, 0), prctl(PR_GET_SPECULATION_CTRL, 1, 0, 0, 0), prctl(PR_GET_KEEPCAPS)));
	return text;
}

static void change_settings(int n)
{
	struct { unsigned size, policy; long flags; int nice; unsigned priority; long slice, deadline, period; } sched = {
		sizeof sched, n == 1 ? SCHED_BATCH : SCHED_IDLE, 0, 5 * n, 0, n == 1 ? 7000000 : 0
	};
	cpu_set_t one = {};

	CPU_SET(sched_getcpu(), &one);
	SYS(sched_setaffinity(0, sizeof one, &one));
	SYS(setpriority(PRIO_PROCESS, 0, 5 * n));
	SYS(syscall(SYS_sched_setattr, 0, &sched, 0));
	SYS(syscall(SYS_ioprio_set, 1, 0, n == 1 ? 2 << 13 | 6 : 3 << 13));
	SYS(prctl(PR_SET_TIMERSLACK, 1000000 * n));
	SYS(personality(n == 1 ? ADDR_NO_RANDOMIZE : UNAME26));
	SYS(prctl(PR_SET_KEEPCAPS, 1));
	SYS(prctl(PR_MCE_KILL, PR_MCE_KILL_SET, n == 1 ? PR_MCE_KILL_LATE : PR_MCE_KILL_EARLY, 0, 0));
	/* These depend on the host. */
	syscall(SYS_set_mempolicy, n == 1 ? MPOL_PREFERRED : MPOL_INTERLEAVE, &(long){ 1 }, 2);
	prctl(PR_SET_SPECULATION_CTRL, n - 1, PR_SPEC_FORCE_DISABLE, 0, 0);
}

static void *with_settings(void *changed)
{
	if (changed)
		change_settings(1);
	char *before = settings();
	meet();
	CHECK(!strcmp(before, settings()));
	return NULL;
}

CASE(thread_settings)
{
	pthread_t plain = started(with_settings, NULL), changed = started(with_settings, "");

	change_settings(2);
	char *before = settings();
	migration();
	CHECK(!strcmp(before, settings()));
	pthread_join(plain, NULL), pthread_join(changed, NULL);
}

static char *process_settings(void)
{
	enum { GET_MEMORY_MERGE = 68, GET_REGISTRATIONS = 1 << 9 };
	char *text, *group = access("/proc/self/autogroup", F_OK) ? "" : strstr(line_of("/proc/self/autogroup", "", ""), "nice");

	SYS(asprintf(&text, "%s %s %s %d %d %ld", line_of("/proc/self/coredump_filter", "", ""), line_of("/proc/self/oom_score_adj", "", ""), group,
		     prctl(GET_MEMORY_MERGE, 0, 0, 0, 0), prctl(PR_GET_THP_DISABLE, 0, 0, 0, 0), syscall(SYS_membarrier, GET_REGISTRATIONS, 0, 0)));
	return text;
}

CASE(process_settings)
{
	enum { SET_MEMORY_MERGE = 67, EXCEPT_ADVISED = 2, REGISTER_PRIVATE_EXPEDITED = 1 << 4 };

	set_file("/proc/self/coredump_filter", "0x31");
	set_file("/proc/self/oom_score_adj", "300");
	if (!access("/proc/self/autogroup", F_OK))
		set_file("/proc/self/autogroup", "7");
	prctl(SET_MEMORY_MERGE, 1, 0, 0, 0);
	prctl(PR_SET_THP_DISABLE, 1, EXCEPT_ADVISED, 0, 0);
	SYS(syscall(SYS_membarrier, REGISTER_PRIVATE_EXPEDITED, 0, 0));
	char *before = process_settings();
	migration();
	CHECK(!strcmp(before, process_settings()));
}

static void locks_future(int flags, int on_fault)
{
	SYS(mlockall(flags));
	migration();
	char *shown = smaps((void *)SYS(mmap((void *)0x100000, PAGE, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE, -1, 0)), "VmFlags");
	CHECK(strstr(shown, " lo ") && !!strstr(shown, " lf ") == on_fault);
}

CASE(lock_future) { locks_future(MCL_CURRENT | MCL_FUTURE, 0); }
CASE(lock_future_on_fault) { locks_future(MCL_FUTURE | MCL_ONFAULT, 1); }

/* What this kernel or processor lacks stays an ordinary mapping. */
CASE(mapping_flags)
{
	enum { KINDS = 9, DROPPABLE = 8 };
	char *all = mapped(2 * KINDS * PAGE + PAGE, MAP_PRIVATE), *at[KINDS], *before[KINDS];
	int unused = pkey_alloc(0, 0), key = pkey_alloc(0, 0), policy = 0, policy_before = 0;

	SYS(mprotect(all, 2 * KINDS * PAGE + PAGE, PROT_NONE));
	for (int i = 0; i < KINDS; i++) {
		at[i] = all + (2 * i + 1) * PAGE;
		SYS(mprotect(at[i], PAGE, PROT_READ | PROT_WRITE));
		*at[i] = i;
	}
	mmap(at[0], PAGE, PROT_READ | PROT_WRITE, DROPPABLE | MAP_ANONYMOUS | MAP_FIXED, -1, 0);
	syscall(SYS_MSEAL, at[1], PAGE, 0);
	SYS(mlock2(at[2], PAGE, MLOCK_ONFAULT));
	SYS(mlock(at[3], PAGE));
	SYS(madvise(at[4], PAGE, MADV_WIPEONFORK));
	SYS(madvise(at[5], PAGE, MADV_DONTDUMP));
	syscall(SYS_mbind, at[6], PAGE, MPOL_BIND, &(long){ 1 }, 2, 0);
	syscall(SYS_get_mempolicy, &policy_before, NULL, 0, at[6], MPOL_F_ADDR);
	prctl(PR_SET_VMA, PR_SET_VMA_ANON_NAME, at[7], PAGE, "named");
	int named = !!strstr(smaps(at[7], ""), "[anon:named]");
	if (key > 0)
		SYS(pkey_mprotect(at[8], PAGE, PROT_READ | PROT_WRITE, key)), SYS(pkey_free(unused)), SYS(pkey_set(key, PKEY_DISABLE_ACCESS));
	for (int i = 0; i < KINDS; i++)
		before[i] = smaps(at[i], "VmFlags");
	migration();
	if (key > 0) {
		CHECK(atoi(smaps(at[8], "ProtectionKey") + 14) == key && pkey_get(key) == PKEY_DISABLE_ACCESS);
		CHECK(pkey_alloc(0, 0) == unused && pkey_alloc(0, 0) > key);
		SYS(pkey_set(key, 0));
	}
	for (int i = 0; i < KINDS; i++) {
		static const char *const flags[] = { " dp ", " sl ", " lo ", " lf ", " wf ", " dd " };
		char *now = smaps(at[i], "VmFlags");

		CHECK(*at[i] == i);
		for (int f = 0; f < 6; f++)
			CHECK(!strstr(before[i], flags[f]) == !strstr(now, flags[f]));
	}
	syscall(SYS_get_mempolicy, &policy, NULL, 0, at[6], MPOL_F_ADDR);
	CHECK(policy == policy_before && named == !!strstr(smaps(at[7], ""), "[anon:named]"));
}

static pid_t stopped_child(int signal, int options)
{
	pid_t child = CHILD(SYS(setpgid(0, 0)); CHECK(!pthread_create(&(pthread_t){ 0 }, NULL, sleeper, NULL)));

	SYS(kill(child, signal));
	SYS(waitid(P_PID, child, &(siginfo_t){}, WSTOPPED | options));
	return child;
}

static int sigchld_from(void)
{
	siginfo_t info = {};
	sigset_t only;

	sigemptyset(&only);
	sigaddset(&only, SIGCHLD);
	sigprocmask(SIG_BLOCK, &only, NULL);
	sigtimedwait(&only, &info, &(struct timespec){});
	return info.si_pid;
}

static int report(pid_t child)
{
	int status = -1;

	SYS(waitpid(child, &status, WNOHANG | WUNTRACED | WCONTINUED));
	return status;
}

static void resumes(pid_t child)
{
	char path[32];

	sprintf(path, "/proc/%d/status", child);
	CHECK(strstr(line_of(path, "", "State"), "stopped"));
	SYS(kill(child, SIGCONT));
	CHECK(WIFCONTINUED(report(child)));
}

CASE(stop_reported)
{
	pid_t by_stop = stopped_child(SIGSTOP, 0), by_terminal = stopped_child(SIGTTOU, 0), unreported = stopped_child(SIGTTIN, WNOWAIT);

	usleep(100000);
	while (sigchld_from())
		;
	migration();
	CHECK(!sigchld_from() && report(by_stop) == -1 && report(by_terminal) == -1);
	CHECK(report(unreported) == W_STOPCODE(SIGTTIN) && report(unreported) == -1);
	resumes(by_stop), resumes(by_terminal), resumes(unreported);
}

static volatile int *taken;
static void take(int signal) { *taken = signal; }

/* The kernel delivers the lower number first. */
CASE(signal_beside_a_stop)
{
	taken = (int *)SYS(mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
	pid_t child = CHILD(sigset_t none = {}; signal(SIGUSR1, take); sigprocmask(SIG_SETMASK, &none, NULL));

	SYS(kill(child, SIGSTOP)), SYS(waitpid(child, NULL, WUNTRACED));
	SYS(kill(child, SIGUSR1) | kill(child, SIGSTOP));
	migration();
	CHECK(!*taken);
	resumes(child);
	for (int i = 0; i < 10000 && !*taken; i++)
		usleep(1000);
	CHECK(*taken == SIGUSR1);
}

CASE(reports_waiting)
{
	sigchld_from();
	pid_t continued = stopped_child(SIGSTOP, 0), by_terminal = stopped_child(SIGTSTP, WNOWAIT), quiet = stopped_child(SIGSTOP, 0), ended[2];

	SYS(kill(continued, SIGCONT));
	for (int i = 0; i < 2; i++) {
		if (!(ended[i] = SYS(fork())))
			SYS(setuid(7)), i ? raise(SIGRTMIN + 3) : 0, _exit(200);
		SYS(waitid(P_PID, ended[i], &(siginfo_t){}, WEXITED | WNOWAIT));
	}
	migration();
	CHECK(sigchld_from() == continued && !sigchld_from());
	CHECK(WIFCONTINUED(report(continued)) && report(continued) == -1 && report(quiet) == -1);
	CHECK(report(by_terminal) == W_STOPCODE(SIGTSTP));
	siginfo_t info;
	CHECK(!waitid(P_PID, ended[0], &info, WEXITED | WNOWAIT) && info.si_uid == 7);
	CHECK(report(ended[0]) == W_EXITCODE(200, 0) && report(ended[1]) == SIGRTMIN + 3);
}

/* The parent runs on while CRIU still holds some of its children. */
CASE(kills_at_once)
{
	pid_t killer = SYS(fork()), children[20];

	while (!killer) {
		for (int i = 0; i < 20; i++)
			if (!(children[i] = SYS(fork())))
				idle();
		usleep(1);
		for (int i = 0; i < 20; i++)
			SYS(kill(children[i], SIGKILL));
		for (int i = 0; i < 20; i++)
			SYS(waitpid(children[i], NULL, 0));
	}
	migration();
	CHECK(waitpid(killer, NULL, WNOHANG) == 0);
}

/* FAMILY runs statements in a child, and waits for its end. */
#define FAMILY(...) do { \
	pid_t first = SYS(fork()); \
	if (!first) { __VA_ARGS__; _exit(0); } \
	CHECK(waitpid(first, NULL, 0) == first); } while (0)

static char *relations(pid_t pid)
{
	char path[32], *text;

	sprintf(path, "/proc/%d/status", pid);
	SYS(asprintf(&text, "%s %ld %ld", line_of(path, "", "PPid"), SYS(getpgid(pid)), SYS(getsid(pid))));
	return text;
}

static void relations_stay(const pid_t *all, int n)
{
	char *before[n];
	int subreaper, now;

	SYS(prctl(PR_GET_CHILD_SUBREAPER, &subreaper));
	for (int i = 0; i < n; i++)
		before[i] = relations(all[i]);
	migration();
	for (int i = 0; i < n; i++)
		CHECK(!strcmp(before[i], relations(all[i])));
	SYS(prctl(PR_GET_CHILD_SUBREAPER, &now));
	CHECK(now == subreaper);
}

CASE(subreaper)
{
	pid_t *p = mapped(PAGE, MAP_SHARED);

	SYS(prctl(PR_SET_CHILD_SUBREAPER, 1));
	/* The leader is gone, also that of a group. */
	FAMILY(SYS(setsid()); p[0] = CHILD(); FAMILY(SYS(setpgid(0, 0)); p[1] = CHILD()));
	/* The leader lives. */
	p[2] = CHILD(SYS(setsid()); FAMILY(p[3] = CHILD(p[4] = CHILD())));
	/* An adopted zombie. */
	FAMILY(SYS(setsid()); p[5] = CHILD());
	SYS(kill(p[5], SIGKILL));
	SYS(waitid(P_PID, p[5], &(siginfo_t){}, WEXITED | WNOWAIT));
	/* A daemon that had a child before it left the session. */
	FAMILY(SYS(setsid()); p[6] = CHILD(); p[7] = CHILD(p[8] = CHILD(); SYS(setsid())));
	relations_stay(p, 9);
	CHECK(report(p[5]) == SIGKILL && waitpid(-1, NULL, WNOHANG) == 0);
}

CASE(sessions_and_groups)
{
	pid_t *p = mapped(PAGE, MAP_SHARED);

	/* Init adopts a daemon whose child is all that is left of a session. */
	FAMILY(SYS(setsid()); p[0] = CHILD(p[1] = CHILD(); SYS(setsid())));
	/* A leader has left its group. */
	p[2] = CHILD(SYS(setpgid(0, 0)); p[3] = CHILD(); SYS(setpgid(0, getpgid(getppid()))));
	relations_stay(p, 4);
}

static pid_t cloned(int flags)
{
	pid_t child = SYS(syscall(SYS_clone, flags, 0, 0, 0, 0));

	if (!child)
		idle();
	return child;
}

CASE(shared_descriptors)
{
	const int kcmp_files = 2;
	pid_t child = cloned(CLONE_FILES | SIGCHLD);

	migration();
	CHECK(syscall(SYS_kcmp, getpid(), child, kcmp_files, 0, 0) == 0);
}

static void *as_other_user(void *unused)
{
	SYS(syscall(SYS_setresuid, 7, 8, 0));
	meet();
	CHECK(getuid() == 7 && geteuid() == 8);
	return NULL;
}

CASE(thread_credentials)
{
	pthread_t thread = started(as_other_user, NULL);

	migration();
	pthread_join(thread, NULL);
	CHECK(geteuid() == 0);
}

static void keeps_system_v(const char *content)
{
	SYS(seteuid(7));
	int removed = SYS(shmget(IPC_PRIVATE, 1 << 20, 0600)), locked = SYS(shmget(IPC_PRIVATE, PAGE, 0600)), queue = SYS(msgget(IPC_PRIVATE, 0600));
	char *p = (char *)SYS(shmat(removed, NULL, 0));
	struct shmid_ds segment;
	struct msqid_ds state;

	SYS(seteuid(0));
	strcpy(p, content);
	int set = SYS(semget(IPC_PRIVATE, 1, 0600));
	pid_t holder = SYS(fork());
	if (!holder)
		shmdt(p), SYS(semop(set, &(struct sembuf){ 0, 3, SEM_UNDO }, 1)), idle();
	while (!SYS(semctl(set, 0, GETVAL)))
		usleep(1000);
	SYS(shmctl(removed, IPC_RMID, NULL));
	SYS(shmctl(locked, SHM_LOCK, NULL));
	SYS(msgctl(queue, IPC_STAT, &state));
	state.msg_qbytes = 100;
	SYS(msgctl(queue, IPC_SET, &state));
	migration();
	CHECK(!strcmp(p, content) && !shmdt(p) && shmctl(removed, IPC_STAT, &segment) == -1);
	CHECK(!shmctl(locked, IPC_STAT, &segment) && segment.shm_perm.mode == (SHM_LOCKED | 0600) && segment.shm_perm.cuid == 7);
	CHECK(!msgctl(queue, IPC_STAT, &state) && state.msg_qbytes == 100 && state.msg_perm.cuid == 7);
	CHECK(semctl(set, 0, GETVAL) == 3 && !kill(holder, SIGKILL) && waitpid(holder, NULL, 0) == holder && semctl(set, 0, GETVAL) == 0);
}

/* The objects of all three have the same ids. */
CASE(system_v) { keeps_system_v("outer"); }
CASE(system_v_nested) { SYS(unshare(CLONE_NEWIPC)), keeps_system_v("nested"); }
CASE(system_v_nested_too) { SYS(unshare(CLONE_NEWIPC)), keeps_system_v("second"); }

static long namespace(pid_t pid, const char *kind)
{
	char path[32];
	struct stat st;

	sprintf(path, "/proc/%d/ns/%s", pid, kind);
	SYS(stat(path, &st));
	return st.st_ino;
}

CASE(nested_namespaces)
{
	pid_t outer = CHILD();
	char name[32];

	SYS(unshare(CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWNS));
	SYS(sethostname("inner", 5));
	SYS(mkdir("queues", 0755));
	SYS(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL));
	SYS(mount("mqueue", "queues", "mqueue", 0, NULL));
	pid_t same = CHILD(), deeper = CHILD(SYS(unshare(CLONE_NEWUTS)));
	migration();
	CHECK(!gethostname(name, sizeof name) && !strcmp(name, "inner"));
	for (int i = 0; i < 2; i++) {
		const char *kind = i ? "uts" : "ipc";
		long own = namespace(getpid(), kind);

		CHECK(namespace(outer, kind) == namespace(1, kind) && namespace(1, kind) != own);
		CHECK(namespace(same, kind) == own && (namespace(deeper, kind) == own) == !i);
	}
	SYS(mq_open("/mine", O_CREAT | O_RDWR, 0600, NULL));
	SYS(access("queues/mine", F_OK));
}

/* Neither the end of the source's copy nor that of an aborted target releases a mutex in a file. The owner's own end still does. */
CASE(robust_mutex)
{
	int file = SYS(open("mutex", O_RDWR | O_CREAT, 0600));
	pthread_mutexattr_t kind;

	SYS(ftruncate(file, PAGE));
	pthread_mutex_t *mutex = (void *)SYS(mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0));
	pthread_mutexattr_init(&kind);
	pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
	pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
	pthread_mutex_init(mutex, &kind);
	pid_t owner = CHILD(CHECK(!pthread_mutex_lock(mutex)));
	migration();
	CHECK(pthread_mutex_trylock(mutex) == EBUSY);
	SYS(kill(owner, SIGKILL));
	SYS(waitpid(owner, NULL, 0));
	CHECK(pthread_mutex_trylock(mutex) == EOWNERDEAD);
}

static void *unsharing(void *flags)
{
	SYS(unshare((long)flags));
	meet();
	return NULL;
}

FIXTURE(thread_own_directory) { started(unsharing, (void *)CLONE_FS), migration(); }
FIXTURE(thread_own_descriptors) { started(unsharing, (void *)CLONE_FILES), migration(); }
FIXTURE(thread_own_network) { started(unsharing, (void *)CLONE_NEWNET), migration(); }
FIXTURE(thread_own_hostname) { started(unsharing, (void *)CLONE_NEWUTS), migration(); }
FIXTURE(thread_own_undo_list) { SYS(semget(IPC_PRIVATE, 1, 0600)), started(unsharing, (void *)CLONE_SYSVSEM), migration(); }
FIXTURE(pids_for_children) { SYS(unshare(CLONE_NEWPID)), migration(); }
FIXTURE(time_for_children) { SYS(unshare(CLONE_NEWTIME)), migration(); }
FIXTURE(nested_segment) { SYS(unshare(CLONE_NEWIPC)), SYS(shmget(IPC_PRIVATE, 65 << 20, 0600)), migration(); }
FIXTURE(nested_queue) { SYS(unshare(CLONE_NEWIPC)), close(SYS(mq_open("/q", O_CREAT | O_RDWR, 0600, NULL))), migration(); }
FIXTURE(shared_directory) { cloned(CLONE_FS | SIGCHLD), migration(); }
FIXTURE(other_exit_signal) { cloned(SIGUSR1), migration(); }
FIXTURE(shared_memory) { SYS(clone((int (*)(void *))(void *)sleeper, mapped(16 * PAGE, MAP_PRIVATE) + 16 * PAGE, CLONE_VM | SIGCHLD, NULL)), migration(); }
FIXTURE(segment_with_hole) { SYS(munmap(shmat(SYS(shmget(IPC_PRIVATE, 3 * PAGE, 0600)), NULL, 0) + PAGE, PAGE)), migration(); }

FIXTURE(foreign_segment)
{
	SYS(unshare(CLONE_NEWIPC));
	int id = SYS(shmget(IPC_PRIVATE, PAGE, 0600));
	SYS(shmat(id, NULL, 0));
	SYS(unshare(CLONE_NEWIPC));
	CHECK(shmget(IPC_PRIVATE, PAGE, 0600) == id);
	migration();
}

FIXTURE(shared_undo_list)
{
	SYS(semop(SYS(semget(IPC_PRIVATE, 1, 0600)), &(struct sembuf){ 0, 1, SEM_UNDO }, 1));
	cloned(CLONE_SYSVSEM | SIGCHLD);
	migration();
}

static void *leaving_timer(void *unused)
{
	return timer(CLOCK_MONOTONIC, SIGEV_THREAD_ID, SIGUSR1);
}

FIXTURE(timer_of_exited_thread)
{
	pthread_t thread;

	CHECK(!pthread_create(&thread, NULL, leaving_timer, NULL));
	pthread_join(thread, NULL);
	migration();
}

FIXTURE(pending_trap)
{
	sigset_t all;

	sigfillset(&all);
	sigprocmask(SIG_BLOCK, &all, NULL);
	raise(SIGTRAP);
	migration();
}

/* As for a thread that is frozen between a fault and its handler. */
FIXTURE(pending_fault)
{
	siginfo_t info = { .si_signo = SIGSEGV, .si_code = SEGV_ACCERR };
	sigset_t all;

	sigfillset(&all);
	sigprocmask(SIG_BLOCK, &all, NULL);
	SYS(syscall(SYS_rt_tgsigqueueinfo, getpid(), gettid(), SIGSEGV, &info));
	migration();
}

FIXTURE(groups_crossed)
{
	pid_t first = CHILD(SYS(setpgid(0, 0))), second = CHILD(SYS(setpgid(0, 0))), keeper = CHILD();

	SYS(setpgid(keeper, first));
	SYS(setpgid(first, second));
	SYS(setpgid(second, first));
	migration();
}

/* The kernel refuses the execve of a process that has changed its user while that was over RLIMIT_NPROC. A migration forgets that. */
static void executes(int lower_first)
{
	struct rlimit none = { 0 };
	int ready[2], status;

	SYS(pipe(ready));
	CHILD(SYS(setuid(1234)));
	pid_t child = SYS(fork());
	if (!child) {
		if (lower_first)
			SYS(setrlimit(RLIMIT_NPROC, &none));
		SYS(setuid(1234)), SYS(setrlimit(RLIMIT_NPROC, &none));
		put(ready[1], "."), await_migrated();
		CHECK(fork() == -1 && errno == EAGAIN);
		execlp("true", "true", NULL);
		_exit(errno);
	}
	CHECK(got(ready[0], "."));
	migration();
	CHECK(waitpid(child, &status, 0) == child && status == 0);
}

CASE(limit_below_processes) { executes(0); }
CASE(limit_exceeded_by_setuid) { executes(1); }

CASE(limit_below_signals)
{
	struct sigevent event = { .sigev_notify = SIGEV_NONE };
	struct rlimit limit = { 0 };
	siginfo_t info;
	timer_t timer;
	sigset_t set;

	sigemptyset(&set), sigaddset(&set, SIGRTMIN), SYS(sigprocmask(SIG_BLOCK, &set, NULL));
	SYS(timer_create(CLOCK_MONOTONIC, &event, &timer)), SYS(sigqueue(getpid(), SIGRTMIN, (union sigval){ 7 }));
	SYS(setrlimit(RLIMIT_SIGPENDING, &limit));
	migration();
	CHECK(getrlimit(RLIMIT_SIGPENDING, &limit) == 0 && limit.rlim_max == 0);
	CHECK(sigtimedwait(&set, &info, &(struct timespec){ 0 }) == SIGRTMIN && info.si_value.sival_int == 7);
	SYS(timer_delete(timer));
}
