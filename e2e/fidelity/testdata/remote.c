/* Servers for clients on another host: see remote_test.go. */
#include "case.h"

FIXTURE(stalled_server)
{
	int queue = bound(SOCK_STREAM, "::", 7020), deferred = bound(SOCK_STREAM, "::", 7021), download = bound(SOCK_STREAM, "::", 7022);

	set_option(deferred, SOL_TCP, TCP_DEFER_ACCEPT, 600);
	set_option(download, SOL_SOCKET, SO_SNDBUF, 1 << 20);
	if (!fork())
		put_pattern(SYS(accept(download, NULL, NULL)), 300000), _exit(0);
	migration();
	for (int i = 0; i < 2; i++) {
		int fd = accepted(i ? deferred : queue);

		CHECK(got(fd, "request"));
		put_pattern(fd, 300000), close(fd);
	}
}

FIXTURE(busy_server)
{
	int listener = bound(SOCK_STREAM, "::", 7023);
	char request[16];

	if (!fork())
		for (int fd;; close(fd))
			if (read(fd = accept(listener, NULL, NULL), request, sizeof request) > 0)
				put_pattern(fd, 20000);
	migration();
}

/* It accepts nothing, and listens anew when told to. */
FIXTURE(restarted_server)
{
	if (!fork()) {
		int listener = bound(SOCK_STREAM, "::", 7025);
		SYS(listen(listener, 4096));
		while (unlink("/restart"))
			usleep(20000);
		close(listener);
		bound(SOCK_STREAM, "::", 7025);
		for (;;)
			pause();
	}
	migration();
}

FIXTURE(transparent_server)
{
	const int ip_transparent = 19;

	set_option(bound(SOCK_STREAM, "0.0.0.0", 7026), IPPROTO_IP, ip_transparent, 1);
	migration();
}

/* It speaks first, so a client whose connection is lost only waits. */
FIXTURE(greeting_server)
{
	struct pollfd listener = { bound(SOCK_STREAM, "::", 7024), POLLIN };
	char end;

	if (!fork()) {
		signal(SIGCHLD, SIG_IGN);
		for (int fd; poll(&listener, 1, -1); close(fd))
			if ((fd = accept(listener.fd, NULL, NULL)) >= 0 && !fork()) {
				put_pattern(fd, 100), shutdown(fd, SHUT_WR);
				_exit(read(fd, &end, 1));
			}
	}
	migration();
}
