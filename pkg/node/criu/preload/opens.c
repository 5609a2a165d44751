/*
 * By the files that CRIU opens this library knows where CRIU is.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "opens.h"

int openat64(int dir, const char *path, int flags, ...)
{
	mode_t mode = 0;
	int fd, err = errno;

	if (flags & (O_CREAT | O_TMPFILE)) {
		va_list rest;

		va_start(rest, flags);
		mode = va_arg(rest, mode_t);
		va_end(rest);
	}
	note_lending(path);
	if ((flags & O_CREAT) && !strncmp(path, "tmpfs-dev-", 10))
		note_files();
	if (!strcmp(path, "inventory.img"))
		inherit_memory();
	fd = strcmp(path, "smaps") ? shared_segment(dir, path) : shown_mappings(dir);
	if (fd < 0)
		fd = whole_watches(dir, path);
	errno = err;
	return fd < 0 ? syscall(SYS_openat, dir, path, flags, mode) : fd;
}
