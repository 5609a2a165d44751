/* Processes and threads. */
#include "probe.h"
#include <asm/ldt.h>
#include <asm/prctl.h>
#include <grp.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/membarrier.h>
#include <linux/sched.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <sched.h>
#include <sys/fsuid.h>
#include <sys/ioctl.h>
#include <sys/msg.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/rseq.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timex.h>
#include <sys/utsname.h>

#define PRCTL(option, ...) ({ long a[4] = { __VA_ARGS__ }; prctl(option, a[0], a[1], a[2], a[3]); })

static char *line(const char *path, const char *key)
{
	char text[512];
	FILE *f = fopen(path, "r");

	CHECK(f);
	while (fgets(text, sizeof text, f))
		if (!strncmp(text, key, strlen(key)))
			return fclose(f), strdup(text);
	return fclose(f), "";
}

static void await_sleep(pid_t pid)
{
	char path[32];

	for (sprintf(path, "/proc/%d/status", pid); !strstr(line(path, "State"), "sleeping");)
		usleep(1000);
}

CARRIED(credentials)
{
	const char *keys[] = { "Uid", "Gid", "Groups", "CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb", "NoNewPrivs", "Umask", "Name" };
	struct __user_cap_header_struct header = { _LINUX_CAPABILITY_VERSION_3 };
	struct __user_cap_data_struct caps[2];
	char *before[11];

	SYS(PRCTL(PR_SET_KEEPCAPS, 1)), SYS(PRCTL(PR_CAPBSET_DROP, CAP_LEASE)), SYS(PRCTL(PR_SET_NAME, (long)"odd ) name")), umask(027);
	SYS(setgroups(2, (gid_t[]){ 11, 12 })), SYS(setresgid(1, 2, 3)), setfsgid(4), SYS(setresuid(5, 6, 7));
	SYS(syscall(SYS_capget, &header, caps));
	caps[0].effective = 1 << CAP_SETUID | 1 << CAP_SETPCAP, caps[0].inheritable = 1 << CAP_KILL | 1 << CAP_CHOWN, caps[0].permitted &= ~(1 << CAP_NET_RAW);
	SYS(syscall(SYS_capset, &header, caps)), setfsuid(8);
	SYS(PRCTL(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, CAP_KILL)), SYS(PRCTL(PR_SET_NO_NEW_PRIVS, 1));
	SYS(PRCTL(PR_SET_SECUREBITS, 0xd3));
	PRCTL(PR_SET_SECUREBITS, 0x7d3); /* from Linux 6.14 on */
	for (int i = 0; i < 11; i++)
		before[i] = line("/proc/self/status", keys[i]);
	STAYS(PRCTL(PR_GET_SECUREBITS) << 8 | PRCTL(PR_GET_DUMPABLE));
	for (int i = 0; i < 11; i++)
		CHECK(!strcmp(before[i], line("/proc/self/status", keys[i])));
}

/* The kernel would not let it set these in this order again. */
CARRIED(inheritable_beyond_bounds)
{
	struct __user_cap_header_struct header = { _LINUX_CAPABILITY_VERSION_3 };
	struct __user_cap_data_struct caps[2];

	SYS(syscall(SYS_capget, &header, caps)), caps[0].inheritable = 1 << CAP_KILL, SYS(syscall(SYS_capset, &header, caps));
	SYS(PRCTL(PR_CAPBSET_DROP, CAP_KILL));
	migration();
	CHECK(!syscall(SYS_capget, &header, caps) && caps[0].inheritable == 1 << CAP_KILL && !PRCTL(PR_CAPBSET_READ, CAP_KILL));
}

CARRIED(odd_name)
{
	char name[16];

	SYS(prctl(PR_SET_NAME, "a\n\\\xff b)"));
	migration();
	CHECK(!prctl(PR_GET_NAME, name) && !strcmp(name, "a\n\\\xff b)"));
}

CARRIED(not_dumpable)
{
	SYS(PRCTL(PR_SET_DUMPABLE, 0));
	STAYS(PRCTL(PR_GET_DUMPABLE));
}

CARRIED(dumpable_user)
{
	SYS(setuid(9)), SYS(PRCTL(PR_SET_DUMPABLE, 1));
	STAYS(PRCTL(PR_GET_DUMPABLE));
}

CARRIED(parent_death)
{
	pid_t *orphan = (void *)SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
	int status;

	SYS(PRCTL(PR_SET_CHILD_SUBREAPER, 1));
	pid_t parent = CHILD(*orphan = CHILD(SYS(setuid(9)); SYS(PRCTL(PR_SET_PDEATHSIG, SIGUSR2))));
	migration();
	SYS(kill(parent, SIGKILL)), SYS(waitpid(parent, NULL, 0));
	CHECK(waitpid(*orphan, &status, 0) == *orphan && status == SIGUSR2);
}

CARRIED(limits)
{
	struct rlimit set[RLIM_NLIMITS], now;

	for (int i = 0; i < RLIM_NLIMITS; i++) {
		SYS(getrlimit(i, &set[i]));
		set[i].rlim_max = set[i].rlim_max == RLIM_INFINITY ? (1L << 40) + i : set[i].rlim_max - (set[i].rlim_max > 1);
		set[i].rlim_cur = set[i].rlim_max - (set[i].rlim_max > 0);
		SYS(setrlimit(i, &set[i]));
	}
	migration();
	for (int i = 0; i < RLIM_NLIMITS; i++)
		CHECK(!getrlimit(i, &now) && !memcmp(&now, &set[i], sizeof now));
}

CARRIED(reset_on_fork)
{
	SYS(setpriority(PRIO_PROCESS, 0, 3)), SYS(sched_setscheduler(0, SCHED_BATCH | SCHED_RESET_ON_FORK, &(struct sched_param){ 0 }));
	STAYS(sched_getscheduler(0) + getpriority(PRIO_PROCESS, 0));
}

CARRIED(root_and_names)
{
	struct utsname names;
	char path[32];

	SYS(unshare(CLONE_NEWUTS)), SYS(sethostname("host", 4)), SYS(setdomainname("domain", 6));
	SYS(mkdir("root", 0700)), SYS(mkdir("root/in", 0700));
	pid_t inside = CHILD(SYS(chroot("root")); SYS(chdir("/in"))), outside = CHILD(SYS(chroot("root")));
	migration();
	CHECK(!uname(&names) && !strcmp(names.nodename, "host") && !strcmp(names.domainname, "domain"));
	sprintf(path, "/proc/%d/root/in", inside), SYS(access(path, F_OK));
	sprintf(path, "/proc/%d/cwd/../in", inside), SYS(access(path, F_OK));
	sprintf(path, "/proc/%d/root/in", outside), SYS(access(path, F_OK));
	sprintf(path, "/proc/%d/cwd/root", outside), SYS(access(path, F_OK));
}

static void ignore(int signal) {}

CARRIED(signal_actions)
{
	enum { AUTODISARM = 1 << 31 };
	struct sigaction set = { .sa_handler = ignore, .sa_flags = SA_ONSTACK | SA_NODEFER | SA_RESETHAND | SA_RESTART | SA_NOCLDSTOP | SA_NOCLDWAIT }, was[NSIG] = {}, now;
	stack_t stack = { malloc(1 << 16), AUTODISARM, 1 << 16 }, shown;
	sigset_t blocked;
	siginfo_t info;

	sigemptyset(&blocked), sigaddset(&blocked, SIGRTMAX), sigaddset(&blocked, SIGUSR1), SYS(sigprocmask(SIG_BLOCK, &blocked, NULL));
	set.sa_mask = blocked, SYS(sigaltstack(&stack, NULL));
	for (int i = 1; i < NSIG; i++)
		sigaction(i, &set, NULL), sigaction(i, NULL, &was[i]);
	SYS(sigqueue(getpid(), SIGRTMAX, (union sigval){ 1 })), SYS(sigqueue(getpid(), SIGRTMAX, (union sigval){ 2 }));
	CHECK(!pthread_sigqueue(pthread_self(), SIGUSR1, (union sigval){ 3 }));
	migration();
	for (int i = 1; i < NSIG; i++)
		if (!sigaction(i, NULL, &now))
			CHECK(now.sa_handler == was[i].sa_handler && now.sa_flags == was[i].sa_flags && !memcmp(&now.sa_mask, &was[i].sa_mask, 8));
	CHECK(!sigaltstack(NULL, &shown) && shown.ss_sp == stack.ss_sp && shown.ss_size == stack.ss_size && shown.ss_flags == AUTODISARM);
	for (int i = 0; i < 3; i++)
		CHECK(sigtimedwait(&blocked, &info, &(struct timespec){ 0 }) > 0 && info.si_value.sival_int == (i ?: 3) && info.si_pid == getpid());
}

CARRIED(pending_signals)
{
	sigset_t all, before, now;

	sigfillset(&all), SYS(sigprocmask(SIG_BLOCK, &all, NULL)), signal(SIGUSR1, SIG_IGN);
	for (int i = 1; i < 32; i++)
		if (!strchr((char[]){ SIGKILL, SIGSTOP, SIGCONT, SIGTRAP, SIGILL, SIGBUS, SIGFPE, SIGSEGV, SIGSYS, 0 }, i))
			SYS(kill(getpid(), i));
	SYS(sigpending(&before));
	migration();
	SYS(sigpending(&now));
	CHECK(!memcmp(&now, &before, 8));
}

CARRIED(pending_continue)
{
	sigset_t set;

	sigemptyset(&set), sigaddset(&set, SIGCONT), SYS(sigprocmask(SIG_BLOCK, &set, NULL)), raise(SIGCONT);
	migration();
	CHECK(sigtimedwait(&set, NULL, &(struct timespec){ 0 }) == SIGCONT);
}

CARRIED(interval_timers)
{
	struct itimerval now;

	for (int i = 0; i < 3; i++)
		SYS(setitimer(i, &(struct itimerval){ { 5000 + i }, { 4000 } }, NULL));
	migration();
	for (int i = 0; i < 3; i++)
		CHECK(!getitimer(i, &now) && now.it_interval.tv_sec == 5000 + i && now.it_value.tv_sec > 3000 && now.it_value.tv_sec <= 4000);
}

/* A timer without an interval, and the number that the next one gets. */
CARRIED(single_timers)
{
	struct itimerval now;
	int id, last;

	for (int i = 0; i < 3; i++)
		SYS(setitimer(i, &(struct itimerval){ .it_value = { 4000 } }, NULL));
	for (int i = 0; i < 3; i++)
		SYS(syscall(SYS_timer_create, CLOCK_MONOTONIC, NULL, &last));
	SYS(syscall(SYS_timer_delete, last - 1));
	migration();
	for (int i = 0; i < 3; i++)
		CHECK(!getitimer(i, &now) && !now.it_interval.tv_sec && now.it_value.tv_sec > 3000);
	CHECK(!syscall(SYS_timer_create, CLOCK_MONOTONIC, NULL, &id) && id > last);
}

enum { TIMER_RESTORE_IDS = 77 };

REFUSED(chosen_timer_ids, "timer", "chooses the IDs of its timers") { NEEDS(PRCTL(TIMER_RESTORE_IDS, 1)); }

CARRIED(thread_addresses)
{
	static struct robust_list_head list = { { &list.list } };
	static int cleared;
	void *shown;
	size_t size;

	SYS(syscall(SYS_set_robust_list, &list, sizeof list)), SYS(syscall(SYS_set_tid_address, &cleared)), SYS(syscall(SYS_arch_prctl, ARCH_SET_GS, &list));
	migration();
	CHECK(!syscall(SYS_get_robust_list, 0, &shown, &size) && shown == &list);
	CHECK(!PRCTL(PR_GET_TID_ADDRESS, (long)&shown) && shown == &cleared);
	CHECK(!syscall(SYS_arch_prctl, ARCH_GET_GS, &shown) && shown == &list);
	if (__rseq_size) /* the C library has registered it */
		FAILS(EBUSY, syscall(SYS_rseq, (char *)__builtin_thread_pointer() + __rseq_offset, 32, 0, RSEQ_SIG));
}

CARRIED(barriers)
{
	const int kinds[] = { MEMBARRIER_CMD_PRIVATE_EXPEDITED, MEMBARRIER_CMD_PRIVATE_EXPEDITED_SYNC_CORE, MEMBARRIER_CMD_PRIVATE_EXPEDITED_RSEQ };

	for (int i = 0; i < 3; i++)
		SYS(syscall(SYS_membarrier, kinds[i] << 1, 0, 0));
	migration();
	for (int i = 0; i < 3; i++)
		SYS(syscall(SYS_membarrier, kinds[i], 0, 0));
}

CARRIED(instruction_traps)
{
	int mode;

	syscall(SYS_arch_prctl, ARCH_SET_CPUID, 0); /* the processor may lack it */
	SYS(PRCTL(PR_SET_TSC, PR_TSC_SIGSEGV));
	STAYS(syscall(SYS_arch_prctl, ARCH_GET_CPUID, 0));
	CHECK(!PRCTL(PR_GET_TSC, (long)&mode) && mode == PR_TSC_SIGSEGV);
}

CARRIED(tile_permission)
{
	enum { TILE_DATA = 18 };
	long permitted;

	IF_PRESENT(syscall(SYS_arch_prctl, ARCH_REQ_XCOMP_PERM, TILE_DATA));
	migration();
	CHECK(!syscall(SYS_arch_prctl, ARCH_GET_XCOMP_PERM, &permitted) && permitted >> TILE_DATA & 1);
}

static const struct user_desc segment = { .base_addr = 0x1000, .limit = 0xfff, .seg_32bit = 1, .useable = 1 };

/* The 64-bit table of calls lacks these two. */
static int thread_area(int call, struct user_desc *low)
{
	asm volatile("int $0x80" : "+a"(call) : "b"(low) : "memory", "r8", "r9", "r10", "r11");
	return call;
}

CARRIED(thread_segment)
{
	enum { SET = 243, GET = 244 };
	struct user_desc *low = (void *)SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_32BIT, -1, 0));

	*low = segment, low->entry_number = -1;
	CHECK(!thread_area(SET, low));
	migration();
	CHECK(!thread_area(GET, low) && low->base_addr == segment.base_addr && low->limit == segment.limit);
}

REFUSED(local_descriptors, "process", "modify_ldt") { NEEDS(syscall(SYS_modify_ldt, 1, &segment, sizeof segment)); }

REFUSED(tagged_addresses, "process", "tagged addresses")
{
	enum { ENABLE_TAGGED_ADDR = 0x4002 };

	NEEDS(syscall(SYS_arch_prctl, ENABLE_TAGGED_ADDR, 6));
}

REFUSED(core_scheduling, "thread", "core scheduling") { NEEDS(PRCTL(PR_SCHED_CORE, PR_SCHED_CORE_CREATE, 0, PR_SCHED_CORE_SCOPE_THREAD)); }

REFUSED(root_that_fails, "mount", "as its root directory") { NEEDS(syscall(472 /* fchroot */, -10004, 0)); }

REFUSED(traced, "process", "traced") { SYS(ptrace(PTRACE_SEIZE, CHILD(), 0, 0)); }

/* After the execve its exit signal is the usual one. */
REFUSED(reaped_by_kernel, "process", "CLONE_AUTOREAP")
{
	struct clone_args args = { .flags = 1L << 34 | CLONE_VFORK };
	long child = syscall(SYS_clone3, &args, sizeof args);

	if (!child)
		execlp("sleep", "sleep", "9999", NULL);
	NEEDS(child);
}

REFUSED(lasting_vfork, "process", "CLONE_VFORK")
{
	int ends[2];

	SYS(pipe(ends));
	if (!SYS(fork()))
		for (SYS(syscall(SYS_clone, CLONE_VFORK | SIGCHLD, 0, 0, 0, 0)), put(ends[1], ".");;)
			pause();
	CHECK(got(ends[0], "."));
}

static int filter(int call, int action, int flags)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, call, 0, 1), BPF_STMT(BPF_RET, action), BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};

	return SYS(syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &(struct sock_fprog){ 4, code }));
}

CARRIED(filters)
{
	filter(SYS_getpgrp, SECCOMP_RET_ERRNO | EDOM, SECCOMP_FILTER_FLAG_LOG), filter(SYS_getpgrp, SECCOMP_RET_ERRNO | ERANGE, SECCOMP_FILTER_FLAG_TSYNC);
	close(filter(SYS_times, SECCOMP_RET_USER_NOTIF, SECCOMP_FILTER_FLAG_NEW_LISTENER));
	migration();
	FAILS(ERANGE, syscall(SYS_getpgrp)), FAILS(ENOSYS, syscall(SYS_times, NULL));
}

REFUSED(filter_listener, "descriptor", "seccomp notify") { filter(SYS_times, SECCOMP_RET_USER_NOTIF, SECCOMP_FILTER_FLAG_NEW_LISTENER); }

CARRIED(newer_futexes)
{
	enum { WAKE = 454, WAIT = 455, WORD = 2 };
	unsigned *words = (void *)SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
	struct futex_waitv both[] = { { 0, (long)&words[0], WORD }, { 0, (long)&words[1], WORD } };
	int single = syscall(WAKE, words, ~0u, 1, WORD) == 0, status;
	pid_t children[2];

	for (int i = 0; i <= single; i++) {
		if (!(children[i] = SYS(fork())))
			_exit(i ? syscall(WAIT, &words[2], 0L, 0xffffffffL, WORD, NULL, 0) : syscall(SYS_futex_waitv, both, 2, 0, NULL, 0) - 1);
		await_sleep(children[i]);
	}
	migration();
	for (int i = 0; i <= single; i++) {
		await_sleep(children[i]);
		CHECK(syscall(SYS_futex, &words[1 + i], FUTEX_WAKE, 1) == 1 && waitpid(children[i], &status, 0) == children[i] && !status);
	}
}

CARRIED(inheriting_futex)
{
	unsigned *word = (void *)SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
	int status;

	SYS(syscall(SYS_futex, word, FUTEX_LOCK_PI, 0, NULL));
	pid_t child = SYS(fork());
	if (!child)
		_exit(syscall(SYS_futex, word, FUTEX_LOCK_PI, 0, NULL) || (*word & FUTEX_TID_MASK) != (unsigned)getpid());
	await_sleep(child);
	migration();
	SYS(syscall(SYS_futex, word, FUTEX_UNLOCK_PI));
	CHECK(waitpid(child, &status, 0) == child && !status);
}

CARRIED(messages)
{
	struct { long type; char text[8]; } message;
	int queue = SYS(msgget(IPC_PRIVATE, 0600));

	for (message.type = 3; message.type; message.type--)
		SYS(msgsnd(queue, &message, message.type, 0));
	migration();
	for (int type = 3; type; type--)
		CHECK(msgrcv(queue, &message, 8, 0, IPC_NOWAIT) == type && message.type == type);
}

CARRIED(process_descriptors)
{
	pid_t child = CHILD();
	int fd = SYS(syscall(SYS_pidfd_open, child, O_NONBLOCK));
	siginfo_t info;

	migration();
	FAILS(EAGAIN, waitid(P_PIDFD, fd, &info, WEXITED));
	SYS(syscall(SYS_pidfd_send_signal, fd, SIGTERM, NULL, 0));
	CHECK(events(fd) && !waitid(P_PIDFD, fd, &info, WEXITED) && info.si_pid == child);
}

/* From Linux 6.15 on, the descriptor of a reaped process tells its status. */
static int status_of(int pidfd)
{
	enum { EXIT = 8 };
	struct { long mask, cgroup; int ids[11], status; } info = { EXIT };

	return ioctl(pidfd, _IOWR(0xff, 11, info), &info) || !(info.mask & EXIT) ? -1 : info.status;
}

CARRIED(status_of_reaped)
{
	int fds[3];

	for (int i = 0; i < 3; i++) {
		pid_t child = SYS(fork());

		if (!child)
			i == 2 ? raise(SIGTERM) : 0, _exit(7 * i);
		fds[i] = SYS(syscall(SYS_pidfd_open, child, 0)), SYS(waitpid(child, NULL, 0));
	}
	IF_PRESENT(status_of(fds[0]));
	migration();
	CHECK(status_of(fds[0]) == 0 && status_of(fds[1]) == W_EXITCODE(7, 0) && status_of(fds[2]) == SIGTERM);
}

/* Each call has arguments that are no address, descriptor or flag, so it could do nothing even if it were let through. */
static void all_fail(int error, const int *calls)
{
	for (; *calls; calls++)
		if (syscall(*calls, -1L, -1L, -1L, -1L, -1L, -1L) != -1 || errno != error)
			dprintf(1, "call %d: ", *calls), CHECK(!"the error of the filter");
}

DENIED(calls_of_the_host)
{
	all_fail(EPERM, (int[]){
		SYS_init_module, SYS_finit_module, SYS_delete_module, SYS_create_module, SYS_query_module, SYS_get_kernel_syms, SYS_kexec_load, SYS_kexec_file_load,
		SYS_bpf, SYS_perf_event_open, SYS_lookup_dcookie, SYS_nfsservctl, SYS_uselib, SYS_ustat, SYS_sysfs, SYS__sysctl, SYS_ioperm, SYS_iopl, SYS_settimeofday,
		SYS_clock_settime, SYS_quotactl, SYS_quotactl_fd, SYS_swapon, SYS_swapoff, SYS_acct, SYS_open_by_handle_at, SYS_userfaultfd, SYS_add_key,
		SYS_request_key, SYS_keyctl, SYS_syslog, SYS_fanotify_init, SYS_move_pages, SYS_migrate_pages, 0 });
}

DENIED(calls_that_are_off)
{
	enum { SET_MDWE = 65 };

	all_fail(ENOSYS, (int[]){ SYS_io_uring_setup, SYS_io_uring_enter, SYS_io_uring_register, SYS_landlock_create_ruleset, 0 });
	FAILS(EINVAL, PRCTL(SET_MDWE, 1)), FAILS(EINVAL, PRCTL(PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_OFF));
}

DENIED(capabilities_of_the_host)
{
	FAILS(EPERM, adjtimex(&(struct timex){ .modes = ADJ_TICK, .tick = -1 })); /* no tick is negative */
	FAILS(EPERM, PRCTL(PR_SET_IO_FLUSHER, 1)), FAILS(EPERM, vhangup()); /* it has no terminal */
}
