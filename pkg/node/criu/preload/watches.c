/*
 * The kernel lists an inotify watch without its file handle while anybody holds the lock of its superblock (show_mark_fhandle in fs/notify/fdinfo.c),
 * and CRIU then fails. Every container that starts takes that lock of cgroup2, whose files every systemd watches.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "opens.h"

/* Milliseconds of waiting in one dump: on some file systems a handle never appears. */
static int patience = 500;

/* copy_watches copies an fdinfo, and returns how many of its watches lack a handle, or -1. */
static int copy_watches(int proc, const char *path, int to)
{
	int fd = syscall(SYS_openat, proc, path, O_RDONLY | O_CLOEXEC), lacking = 0;
	FILE *from = fd < 0 ? NULL : fdopen(fd, "r");
	char *line = NULL;
	size_t size;
	ssize_t n;

	if (!from) {
		close(fd);
		return -1;
	}
	while (lacking >= 0 && (n = getline(&line, &size, from)) > 0) {
		lacking += !strncmp(line, "inotify wd:", 11) && !strstr(line, " f_handle:");
		if (write(to, line, n) != n)
			lacking = -1;
	}
	if (ferror(from))
		lacking = -1;
	free(line);
	fclose(from);
	return lacking;
}

int whole_watches(int proc, const char *path)
{
	static const char inotify[] = "anon_inode:inotify";
	char link[32], target[sizeof(inotify)];
	int fd;

	if (sscanf(path, "fdinfo/%d", &fd) != 1)
		return -1;
	snprintf(link, sizeof(link), "fd/%d", fd);
	if (readlinkat(proc, link, target, sizeof(target)) != sizeof(inotify) - 1 || memcmp(target, inotify, sizeof(inotify) - 1))
		return -1;
	for (;; usleep(1000)) {
		int copy = memfd_create("fdinfo", MFD_CLOEXEC), lacking = copy < 0 ? -1 : copy_watches(proc, path, copy);

		if (!lacking && !lseek(copy, 0, SEEK_SET))
			return copy;
		close(copy);
		if (lacking <= 0 || patience-- <= 0)
			return -1;
	}
}
