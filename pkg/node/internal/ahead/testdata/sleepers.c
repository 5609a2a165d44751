/* Starts a child for each sleeper whose name begins with the argument. It says its name when it is set up, unless this host lacks its setting. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <linux/securebits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>
#include <xmmintrin.h>

#define SYS(call) ({ long result = (long)(call); if (result == -1) perror(#call), printf("failed\n"), exit(1); result; })
#define NEEDS(call) do { if ((long)(call) == -1) exit(0); } while (0)
#define SLEEPER(name, ...) if (!strncmp(#name, argv[1], strlen(argv[1])) && !SYS(fork())) { own = #name; __VA_ARGS__; ready(); for (;;) pause(); }

static const char *own;
static pthread_barrier_t set_up;

static void ready(void) { printf("%s %d\n", own, getpid()), fflush(stdout), close(1); }
static void nothing(int signal) {}
static void stay(int signal) { ready(), pause(); }
static void *map(long size, int prot, int flags) { return (void *)SYS(mmap(NULL, size, prot, flags | MAP_ANONYMOUS, -1, 0)); }
static long bind_memory(void *at, long size) { return syscall(SYS_mbind, at, size, 2, &(long){ 1 }, 64, 0); }

static void handle(int signal, void (*handler)(int), int flags)
{
	struct sigaction a = { .sa_handler = handler, .sa_flags = flags };

	sigaddset(&a.sa_mask, signal % 60 + 1);
	SYS(sigaction(signal, &a, NULL));
}

static void block(unsigned long mask) { SYS(syscall(SYS_rt_sigprocmask, SIG_BLOCK, &mask, NULL, 8)); }
static void stack(int flags) { SYS(sigaltstack(&(stack_t){ map(1 << 16, 3, MAP_PRIVATE), flags, 1 << 16 }, NULL)); }

static void filter(int call, int action)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, call, 0, 1), BPF_STMT(BPF_RET, action), BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};

	SYS(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){ 4, code }));
}

static void capabilities(void)
{
	struct __user_cap_data_struct sets[2] = { { 0x21, 0x1e1, 0xa1 }, { 1, 5, 4 } };

	SYS(prctl(PR_CAPBSET_DROP, CAP_NET_RAW));
	SYS(syscall(SYS_capset, &(struct __user_cap_header_struct){ _LINUX_CAPABILITY_VERSION_3 }, sets));
	SYS(prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, CAP_KILL, 0, 0));
}

/* Of this thread alone. */
static void become(int id)
{
	SYS(syscall(SYS_setgroups, 3, (gid_t[]){ id + 9, 1500, id }));
	if (!getenv("OWN_USERS")) /* CRIU may lack the capability to read another user's limits */
		return;
	SYS(syscall(SYS_setresgid, id + 1, id + 2, id + 3)), syscall(SYS_setfsgid, id + 4);
	SYS(syscall(SYS_setresuid, id + 5, id + 6, 1507)), syscall(SYS_setfsuid, id + 5);
}

static void groups(int n)
{
	gid_t all[n];

	for (int i = 0; i < n; i++)
		all[i] = 900 + i;
	SYS(setgroups(n, all));
}

static void *in_thread(void *setup)
{
	((void (*)(void))setup)();
	pthread_barrier_wait(&set_up);
	for (;;)
		pause();
}

static void thread(void (*setup)(void))
{
	pthread_barrier_init(&set_up, NULL, 2);
	pthread_create(&(pthread_t){ 0 }, NULL, in_thread, setup);
	pthread_barrier_wait(&set_up);
}

static void unlike(void)
{
	prctl(PR_SET_NAME, "a long\nname of a thread"), personality(ADDR_NO_RANDOMIZE), stack(0), block(0xf0f00);
	filter(SYS_getppid, SECCOMP_RET_ERRNO), become(20), prctl(PR_SET_PDEATHSIG, SIGUSR2), _MM_SET_ROUNDING_MODE(_MM_ROUND_UP);
}

static void without_counter(void) { SYS(prctl(PR_SET_TSC, PR_TSC_SIGSEGV)); }

/* As a restore on another kernel leaves it. */
static void mark_vdso(void)
{
	long *old = map(4096, 1, MAP_PRIVATE), *new = map(4096, 7, MAP_PRIVATE);

	memcpy(new, (long[]){ 0x4f53447655495243, (long)old, 3, -1, -1 }, 40);
	SYS(mprotect(new, 4096, 5));
}

int main(int argc, char **argv)
{
	char *m;

	SLEEPER(same_plain)
	SLEEPER(same_handlers, handle(1, nothing, SA_RESTART | SA_SIGINFO), handle(SIGCHLD, nothing, SA_NOCLDSTOP | SA_NOCLDWAIT), handle(SIGPIPE, SIG_IGN, 0);
		handle(64, nothing, SA_RESETHAND | SA_NODEFER | SA_ONSTACK))
	SLEEPER(same_ignored_trap, handle(SIGTRAP, SIG_IGN, SA_RESTART))
	SLEEPER(same_blocked_trap, handle(SIGTRAP, nothing, 0), block(-1))
	SLEEPER(same_mask_of_a_call, block(0x5000), ready(), ppoll(NULL, 0, NULL, &(sigset_t){ { 0x303 } }))
	SLEEPER(same_stack, stack(0))
	SLEEPER(same_disarming_stack, stack(1 << 31))
	SLEEPER(same_on_stack, stack(0), handle(SIGUSR1, stay, SA_ONSTACK), raise(SIGUSR1))
	SLEEPER(same_on_disarmed_stack, stack(1 << 31), handle(SIGUSR1, stay, SA_ONSTACK), raise(SIGUSR1))
	SLEEPER(same_threads, thread(unlike), thread(capabilities))
	SLEEPER(same_securebits, SYS(prctl(PR_SET_SECUREBITS, SECBIT_NOROOT | SECBIT_NOROOT_LOCKED | SECBIT_KEEP_CAPS)))
	SLEEPER(same_capabilities, capabilities())
	SLEEPER(same_ids, become(100))
	SLEEPER(same_groups, groups(256))
	SLEEPER(same_no_new_privileges, SYS(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)))
	SLEEPER(same_subreaper, SYS(prctl(PR_SET_CHILD_SUBREAPER, 1)))
	SLEEPER(same_not_dumpable, SYS(prctl(PR_SET_DUMPABLE, 0)))
	SLEEPER(same_no_huge_pages, SYS(prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0)))
	SLEEPER(same_death_signal, SYS(prctl(PR_SET_PDEATHSIG, SIGHUP)))
	SLEEPER(same_filters, filter(SYS_prctl + 1, SECCOMP_RET_KILL_PROCESS), filter(SYS_mmap, SECCOMP_RET_KILL_PROCESS))
	SLEEPER(same_session, SYS(setsid()), umask(0137), SYS(chdir("/usr")), SYS(sbrk(12345)), syscall(SYS_set_tid_address, &own))
	SLEEPER(same_idle, SYS(nice(19)), SYS(sched_setscheduler(0, SCHED_IDLE, &(struct sched_param){})))
	SLEEPER(same_global_barrier, SYS(syscall(SYS_membarrier, 1 << 2, 0, 0)))
	SLEEPER(same_core_barrier, SYS(syscall(SYS_membarrier, 1 << 6, 0, 0)))
	SLEEPER(same_private_barriers, SYS(syscall(SYS_membarrier, 1 << 4, 0, 0)), SYS(syscall(SYS_membarrier, 1 << 8, 0, 0)))
	SLEEPER(same_memory, m = map(1 << 22, 3, MAP_PRIVATE), memset(m, 1, 1 << 22), SYS(mprotect(m, 8192, 0)), *(char *)map(8192, 3, MAP_SHARED) = 1;
		*(char *)map(4096, 7, MAP_PRIVATE) = 1, SYS(mlock(m + 16384, 4096)))
	SLEEPER(same_marked_vdso, mark_vdso())
	SLEEPER(same_segment, NEEDS(({ long r; asm volatile("int $0x80" : "=a"(r) : "a"(243), "b"(memcpy(map(16, 3, MAP_PRIVATE | MAP_32BIT), (int[]){ -1, 4096, 99, 0x51 }, 16)) : "memory"); r ? -1 : 0; })))

	SLEEPER(left_alarm, alarm(3600))
	SLEEPER(left_cpu_timer, SYS(setitimer(ITIMER_PROF, &(struct itimerval){ .it_value = { 3600 } }, NULL)))
	SLEEPER(left_posix_timer, SYS(syscall(SYS_timer_create, CLOCK_MONOTONIC, NULL, &m)))
	SLEEPER(left_policy, NEEDS(syscall(SYS_set_mempolicy, 2, &(long){ 1 }, 64)))
	SLEEPER(left_policy_of_a_mapping, NEEDS(bind_memory(map(4096, 3, MAP_PRIVATE), 4096)))
	SLEEPER(left_policy_of_shared_memory, m = (char *)SYS(mremap(map(8192, 3, MAP_SHARED), 0, 8192, MREMAP_MAYMOVE)); NEEDS(bind_memory(m + 4096, 4096)); munmap(m, 8192))
	SLEEPER(left_future_locks, NEEDS(mlockall(MCL_FUTURE | MCL_ONFAULT)))
	SLEEPER(left_key, NEEDS(pkey_alloc(0, 0)))
	SLEEPER(left_merging, NEEDS(prctl(67, 1, 0, 0, 0)))
	SLEEPER(left_huge_pages_on_advice, NEEDS(prctl(PR_SET_THP_DISABLE, 1, 2, 0, 0)))
	SLEEPER(left_memory_failures, SYS(prctl(PR_MCE_KILL, PR_MCE_KILL_SET, PR_MCE_KILL_EARLY, 0, 0)))
	SLEEPER(left_store_bypass, NEEDS(prctl(PR_SET_SPECULATION_CTRL, PR_SPEC_STORE_BYPASS, PR_SPEC_DISABLE, 0, 0)))
	SLEEPER(left_indirect_branches, NEEDS(prctl(PR_SET_SPECULATION_CTRL, PR_SPEC_INDIRECT_BRANCH, PR_SPEC_DISABLE, 0, 0)))
	SLEEPER(left_cache_flush, NEEDS(prctl(PR_SET_SPECULATION_CTRL, 2, PR_SPEC_ENABLE, 0, 0)))
	SLEEPER(left_thread_without_counter, thread(without_counter))
	SLEEPER(left_no_cpuid, NEEDS(syscall(SYS_arch_prctl, 0x1012, 0)))
	SLEEPER(left_tiles, NEEDS(syscall(SYS_arch_prctl, 0x1023, 18)))
	SLEEPER(left_many_groups, groups(257))

	/* It ends if its call does. */
	SLEEPER(epoll, filter(SYS_mmap, SECCOMP_RET_KILL_PROCESS), handle(SIGTRAP, SIG_IGN, 0), ready(), epoll_wait(epoll_create1(0), &(struct epoll_event){}, 1, -1), _exit(0))
	for (int i = 0; i < 100; i++)
		SLEEPER(many)
	close(1);
	signal(SIGCHLD, SIG_IGN);
	for (;;)
		pause();
}
