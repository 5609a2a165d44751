#include "case.h"
#include <pthread.h>
#include <sys/prctl.h>

#define MIB (1L << 20)

static void *nothing(void *arg) { return arg; }

static void *count(void *counter)
{
	for (;; usleep(1000))
		__atomic_add_fetch((long *)counter, 1, __ATOMIC_RELAXED);
}

static void stays_stopped(int signal)
{
	volatile long *counter = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	pid_t child = CHILD(setpgid(0, 0); for (int i = 0; i < 3; i++) pthread_create(&(pthread_t){ 0 }, NULL, count, (void *)counter));

	SYS(kill(child, signal));
	SYS(waitpid(child, NULL, WUNTRACED));
	*counter = 0;
	migration();
	CHECK(*counter == 0);
	SYS(kill(child, SIGCONT));
	while (!*counter)
		usleep(1000);
}

static void *waits(void *barrier) { return pthread_barrier_wait(barrier), NULL; }

CASE(many_threads)
{
	pthread_t all[200];
	pthread_barrier_t barrier;

	pthread_barrier_init(&barrier, NULL, 201);
	for (int i = 0; i < 200; i++)
		CHECK(!pthread_create(&all[i], NULL, waits, &barrier));
	migration();
	pthread_barrier_wait(&barrier);
	for (int i = 0; i < 200; i++)
		CHECK(!pthread_join(all[i], NULL));
}

CASE(stopped) { stays_stopped(SIGSTOP); }
CASE(stopped_by_terminal) { stays_stopped(SIGTSTP); }

static void *spawn(void *rounds)
{
	for (pthread_t thread;; ++*(volatile long *)rounds, usleep(1000)) {
		int status;
		pid_t child = SYS(fork());

		if (!child)
			_exit(system("true") != 0);
		CHECK(waitpid(child, &status, 0) == child && status == 0);
		CHECK(!pthread_create(&thread, NULL, nothing, NULL) && !pthread_join(thread, NULL));
	}
}

CASE(fork_and_thread_churn)
{
	static volatile long rounds;

	CHECK(!pthread_create(&(pthread_t){ 0 }, NULL, spawn, (void *)&rounds));
	migration();
	for (long before = rounds; rounds < before + 3;)
		usleep(1000);
}

static void fill(long *p, long size)
{
	for (long i = 0; i < size / 8; i += 512)
		p[i] = i + 1;
}

static int filled(long *p, long size)
{
	for (long i = 0; i < size / 8; i += 512)
		if (p[i] != i + 1)
			return 0;
	return 1;
}

static long *map(long size, int prot) { return (long *)SYS(mmap(NULL, size, prot, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)); }

CASE(large_reservation)
{
	const long size = 1L << 40;
	long *start = map(size, PROT_NONE), *end = start + (size - 4 * MIB) / 8;

	SYS(mprotect(start, 4 * MIB, PROT_READ | PROT_WRITE) | mprotect(end, 4 * MIB, PROT_READ | PROT_WRITE));
	fill(start, 4 * MIB), fill(end, 4 * MIB);
	CHILD();
	migration();
	CHECK(filled(start, 4 * MIB) && filled(end, 4 * MIB));
}

/* Five copies of it would not fit into 512 MiB. */
CASE(copy_on_write)
{
	long *p = map(128 * MIB, PROT_READ | PROT_WRITE);

	fill(p, 128 * MIB);
	for (int i = 0; i < 4; i++)
		CHILD();
	migration();
	CHECK(filled(p, 128 * MIB) && waitpid(-1, NULL, WNOHANG) == 0);
}

/* The children share it with each other only. They write to a little of it in turn, so that now one and now another shares most. */
FIXTURE(shared_among_siblings)
{
	long *p = map(128 * MIB, PROT_READ | PROT_WRITE);

	fill(p, 128 * MIB);
	for (int i = 0; i < 5; i++) {
		if (!SYS(fork())) {
			usleep(i * 50000);
			for (char *at = (char *)p; at < (char *)p + MIB; at += 4096)
				++*at, usleep(250000);
			for (;;)
				pause();
		}
	}
	SYS(munmap(p, 128 * MIB));
	migration();
	CHECK(waitpid(-1, NULL, WNOHANG) == 0);
}

FIXTURE(lazily_freed)
{
	char usage[4096] = "", *p = map(128 * MIB, PROT_READ | PROT_WRITE);

	memset(p, 1, 128 * MIB);
	SYS(madvise(p, 128 * MIB, MADV_FREE));
	memset(p + 64 * MIB, 2, 4 * MIB);
	migration();
	SYS(read(SYS(open("/proc/self/smaps_rollup", O_RDONLY)), usage, sizeof(usage) - 1));
	CHECK(atol(strstr(usage, "Anonymous:") + 10) - atol(strstr(usage, "LazyFree:") + 9) < 32 * 1024);
	for (long at = 64 * MIB; at < 68 * MIB; at++)
		CHECK(p[at] == 2);
}

static void without_huge_pages(int whole_process)
{
	char usage[4096] = "";
	long *p = map(64 * MIB, PROT_READ | PROT_WRITE);

	SYS(whole_process ? prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0) : madvise(p, 64 * MIB, MADV_NOHUGEPAGE));
	memset(p, 1 + whole_process, 64 * MIB), fill(p, 64 * MIB);
	migration();
	CHECK(filled(p, 64 * MIB));
	SYS(read(open("/proc/self/smaps_rollup", O_RDONLY), usage, sizeof usage - 1));
	CHECK(atol(strstr(usage, "AnonHugePages:") + 14) == 0);
}

FIXTURE(thp_disabled) { without_huge_pages(1); }
FIXTURE(no_huge_page_advice) { without_huge_pages(0); }
