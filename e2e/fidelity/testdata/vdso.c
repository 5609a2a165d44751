/* The kernel's code in each process. */
#include "case.h"
#include <pthread.h>
#include <sys/auxv.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>

static volatile int moved;

static void *read_clocks(void *unused)
{
	struct timespec now;
	struct timeval day;
	time_t began = time(NULL);

	for (long long last = 0; !moved; last = now.tv_sec * 1000000000LL + now.tv_nsec) {
		CHECK(!clock_gettime(CLOCK_REALTIME_COARSE, &now) && now.tv_sec >= began);
		CHECK(!gettimeofday(&day, NULL) && day.tv_sec >= began && time(NULL) >= began);
		CHECK(!clock_gettime(CLOCK_MONOTONIC, &now) && now.tv_sec * 1000000000LL + now.tv_nsec >= last);
		for (volatile int i = 0; i < 50; i++) {}
	}
	return unused;
}

/* The address of the new vDSO depends on the number of mappings. */
static void *add_mappings(void *unused)
{
	for (int i = 0; i < 5000 && !moved; i++)
		SYS(mmap(NULL, 4096, i % 2 ? PROT_READ : PROT_NONE, MAP_ANONYMOUS | MAP_PRIVATE, -1, 0)), usleep(5000);
	return unused;
}

/* A thread is in the vDSO at most freezes. */
FIXTURE(clock_reader)
{
	struct timespec fast, slow;
	pthread_t thread;

	CHECK(!pthread_create(&thread, NULL, add_mappings, NULL));
	CHECK(!pthread_create(&thread, NULL, read_clocks, NULL));
	migration();
	moved = 1, pthread_join(thread, NULL);
	SYS(clock_getres(CLOCK_MONOTONIC, &fast)), SYS(syscall(SYS_clock_getres, CLOCK_MONOTONIC, &slow));
	CHECK(fast.tv_nsec == slow.tv_nsec);
}

FIXTURE(stopped_in_vdso)
{
	pid_t child = SYS(fork());
	char path[32];

	if (!child)
		read_clocks(NULL);
	sprintf(path, "/proc/%d/syscall", child);
	for (unsigned long at = 0; at - getauxval(AT_SYSINFO_EHDR) >= 8192;) {
		kill(child, SIGCONT), usleep(1000), kill(child, SIGSTOP), SYS(waitpid(child, NULL, WUNTRACED));
		FILE *file = fopen(path, "r");
		if (fscanf(file, "-1 %*x %lx", &at) != 1)
			at = 0;
		fclose(file);
	}
	migration();
	kill(child, SIGCONT), usleep(100000);
	CHECK(waitpid(child, NULL, WNOHANG) == 0);
	kill(child, SIGKILL);
}
