/*
 * The process that libcontainer starts in the launcher. It sends the agent its program, its descriptors from 4 on and its environment, and ends.
 * handover.go has the other side.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "handover.h"

enum { AGENT = 3 };

/* The priority puts it before the constructor of libcontainer. */
__attribute__((constructor(101))) static void hand_over(int argc, char **argv, char **env)
{
	union {
		char bytes[CMSG_SPACE(VZ_MOST_FILES * sizeof(int))];
		struct cmsghdr header;
	} control = { 0 };
	struct iovec variables[VZ_MOST_FILES];
	struct msghdr message = { .msg_iov = variables, .msg_control = &control };
	struct pollfd orders = { .events = POLLIN };
	int files[VZ_MOST_FILES], count = 1;
	const char *init_pipe;

	if (argc != 2 || strcmp(argv[0], VZ_LAUNCHER_NAME) || !(init_pipe = getenv("_LIBCONTAINER_INITPIPE")))
		return;

	/* libcontainer sends its first orders when the cgroups are ready, and expects this process to live until then. */
	orders.fd = atoi(init_pipe);
	while (poll(&orders, 1, -1) < 0)
		if (errno != EINTR)
			_exit(1);
	if (orders.revents != POLLIN)
		_exit(1);

	for (; fcntl(AGENT + count, F_GETFD) >= 0; count++) {
		if (count == VZ_MOST_FILES)
			_exit(1);
		files[count] = AGENT + count;
	}
	files[0] = open("/proc/self/exe", O_PATH); /* the copy that libcontainer has sealed */
	for (; *env; env++) {
		if (message.msg_iovlen == VZ_MOST_FILES)
			_exit(1);
		variables[message.msg_iovlen++] = (struct iovec){ *env, strlen(*env) + 1 };
	}
	control.header = (struct cmsghdr){ .cmsg_len = CMSG_LEN(count * sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS };
	memcpy(CMSG_DATA(&control.header), files, count * sizeof(int));
	message.msg_controllen = CMSG_SPACE(count * sizeof(int));
	_exit(sendmsg(AGENT, &message, MSG_NOSIGNAL) < 0);
}
