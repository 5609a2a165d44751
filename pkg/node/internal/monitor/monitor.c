/*
 * The monitor process. It runs as a constructor, before the Go runtime starts, so it costs a few pages per container.
 * monitor.go describes the command line.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "settings.h"

static const char name[] = "vz-monitor";

static void fail(int report, const char *what)
{
	dprintf(report, "%s: %s\n", what, strerror(errno));
	_exit(127);
}

/* split ends a list at its "--" and returns the next list. */
static char **split(char **list)
{
	while (*list && strcmp(*list, "--"))
		list++;
	if (*list)
		*list++ = NULL;
	return list;
}

/* run joins the cgroups and executes the command. Only a failure writes to report. */
static void run(int report, int cgroup_ns, char **cgroups)
{
	char **env = split(cgroups), **command = split(env);

	vz_reset_process();
	for (; *cgroups; cgroups++) {
		int fd = open(*cgroups, O_WRONLY | O_CLOEXEC);

		if (fd < 0 || write(fd, "0", 1) != 1)
			fail(report, *cgroups);
	}
	if (cgroup_ns && unshare(CLONE_NEWCGROUP))
		fail(report, "cgroup namespace");
	setsid();
	execve(command[0], command, env);
	fail(report, command[0]);
}

__attribute__((constructor)) static void monitor(int argc, char **argv)
{
	char error[512];
	int report, file, started[2], status, last = -1;
	pid_t command, pid;
	ssize_t n;

	if (argc < 7 || strcmp(argv[0], name))
		return;
	report = atoi(argv[1]);
	fcntl(report, F_SETFD, FD_CLOEXEC);
	prctl(PR_SET_NAME, name);
	unlink(argv[2]); /* an earlier monitor may still have it open */
	file = open(argv[2], O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (file < 0 || flock(file, LOCK_EX))
		fail(report, argv[2]);
	if (prctl(PR_SET_CHILD_SUBREAPER, 1) || pipe2(started, O_CLOEXEC) || (command = fork()) < 0)
		fail(report, "fork");
	if (!command)
		run(started[1], atoi(argv[3]), argv + 4);

	signal(SIGPIPE, SIG_IGN); /* the agent may be gone */
	for (int fd = 0; fd < report; fd++) /* the command's descriptors: their peers wait for end of file */
		close(fd);
	close(started[1]);
	(void)!chdir("/"); /* the command's directory may be a mount that has to go */
	n = read(started[0], error, sizeof(error));
	close(started[0]);
	if (n > 0)
		dprintf(report, "%.*s", (int)n, error);
	else
		dprintf(report, "%d\n", command);

	while ((pid = wait(&status)) > 0 || errno == EINTR) {
		if (pid == command) {
			close(report);
			command = 0;
		} else if (pid > 0) {
			last = status;
		}
	}
	if (last != -1) /* not earlier: if this process is killed, a helper's status would pass for init's */
		dprintf(file, "%d\n", last);
	_exit(0);
}
