/*
 * What a child inherits of its parent's settings, put back to the kernel's defaults. Each call fails only on a kernel without the setting, or for
 * want of a capability; a migration then carries the setting as one that the container has made.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "settings.h"

enum { IOPRIO_OF_THREAD = 1, SET_MEMORY_MERGE = 67, TIMER_SLACK = 50000 };

void vz_reset_thread(void)
{
	uint32_t scheduling[12] = { sizeof(scheduling) }; /* struct sched_attr: the normal policy, nice 0, the host's slice */

	syscall(SYS_sched_setattr, 0, scheduling, 0);
	syscall(SYS_ioprio_set, IOPRIO_OF_THREAD, 0, 0);
	syscall(SYS_set_mempolicy, 0, NULL, 0);
	personality(PER_LINUX);
	prctl(PR_SET_TIMERSLACK, TIMER_SLACK, 0, 0, 0);
	prctl(PR_MCE_KILL, PR_MCE_KILL_CLEAR, 0, 0, 0);
}

static void put(const char *path, const char *value)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC);

	if (fd >= 0) {
		(void)!write(fd, value, strlen(value));
		close(fd);
	}
}

void vz_reset_process(void)
{
	sigset_t none;

	vz_reset_thread();
	put("/proc/self/coredump_filter", VZ_COREDUMP_FILTER);
	put("/proc/self/oom_score_adj", "0");
	prctl(PR_SET_THP_DISABLE, 0, 0, 0, 0);
	prctl(SET_MEMORY_MERGE, 0, 0, 0, 0);
	for (int number = 1; number < NSIG; number++)
		signal(number, SIG_DFL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}
