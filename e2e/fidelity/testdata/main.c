/* cases NAME runs one case. It writes "ready", then "ok" or the failure, and waits for /migrated in between. */
#include "case.h"
#include <stddef.h>

static struct { const char *name; void (*run)(void); } cases[1024];
static int count;

void register_case(const char *name, void (*run)(void))
{
	cases[count].name = name;
	cases[count++].run = run;
}

void failed(const char *file, int line, const char *what)
{
	dprintf(1, "failed: %s:%d: %s (errno: %m)\n", file, line, what);
	_exit(1);
}

void migration(void)
{
	dprintf(1, "ready\n");
	while (access("/migrated", F_OK))
		usleep(50000);
	errno = 0;
}

struct address address(const char *host, int port)
{
	struct address a;

	memset(&a, 0, sizeof a);
	if (inet_pton(AF_INET, host, &a.in.sin_addr)) {
		a.any.sa_family = AF_INET, a.in.sin_port = htons(port), a.size = sizeof a.in;
	} else if (inet_pton(AF_INET6, host, &a.in6.sin6_addr)) {
		a.any.sa_family = AF_INET6, a.in6.sin6_port = htons(port), a.size = sizeof a.in6;
	} else {
		a.any.sa_family = AF_UNIX, a.size = offsetof(struct sockaddr_un, sun_path) + strlen(host);
		strcpy(a.un.sun_path, host);
		if (*host == '@')
			a.un.sun_path[0] = 0;
	}
	return a;
}

int bound(int type, const char *host, int port)
{
	struct address a = address(host, port);
	int fd = SYS(socket(a.any.sa_family, type, 0));

	SYS(bind(fd, &a.any, a.size));
	if (type != SOCK_DGRAM)
		SYS(listen(fd, 1024));
	return fd;
}

int connected(int type, const char *host, int port)
{
	struct address a = address(host, port);
	int fd = SYS(socket(a.any.sa_family, type, 0));

	SYS(connect(fd, &a.any, a.size));
	return fd;
}

int port_of(int fd)
{
	struct address a = { .size = sizeof a.storage };

	SYS(getsockname(fd, &a.any, &a.size));
	return ntohs(a.in.sin_port);
}

int accepted(int listener)
{
	CHECK(events(listener) == POLLIN);
	return SYS(accept(listener, NULL, NULL));
}

int mptcp_socket(void)
{
	int fd = SYS(open("/proc/sys/net/mptcp/enabled", O_WRONLY)), on = write(fd, "1", 1) == 1;

	CHECK(on || errno == EINVAL);
	close(fd);
	return on ? SYS(socket(AF_INET, SOCK_STREAM, 262)) : -1;
}

int get_option(int fd, int level, int name)
{
	int value = 0;
	socklen_t size = sizeof value;

	SYS(getsockopt(fd, level, name, &value, &size));
	return value;
}

void set_option(int fd, int level, int name, int value)
{
	SYS(setsockopt(fd, level, name, &value, sizeof value));
}

int events(int fd)
{
	struct pollfd p = { .fd = fd, .events = POLLIN };

	SYS(poll(&p, 1, 10000));
	return p.revents;
}

void put(int fd, const char *text)
{
	CHECK(write(fd, text, strlen(text)) == (ssize_t)strlen(text));
}

int got(int fd, const char *text)
{
	ssize_t size = strlen(text);
	char buf[size + 1];

	return events(fd) && read(fd, buf, size ?: 1) == size && !memcmp(buf, text, size);
}

enum { PERIOD = 251, BLOCK = 128 * PERIOD };
static char pattern[BLOCK + PERIOD];

void put_pattern(int fd, long size)
{
	for (long at = 0; at < size;)
		at += SYS(write(fd, pattern + at % PERIOD, size - at < BLOCK ? size - at : BLOCK));
}

int got_pattern(int fd, long size)
{
	char buf[BLOCK];

	for (long at = 0, n; at < size; at += n)
		if (!events(fd) || (n = read(fd, buf, size - at < BLOCK ? size - at : BLOCK)) <= 0 || memcmp(buf, pattern + at % PERIOD, n))
			return 0;
	return 1;
}

int main(int argc, char **argv)
{
	for (size_t i = 0; i < sizeof pattern; i++)
		pattern[i] = i % PERIOD;
	signal(SIGPIPE, SIG_IGN);
	umask(0);
	for (int i = 0; i < count && argc == 2; i++) {
		if (strcmp(cases[i].name, argv[1]))
			continue;
		cases[i].run();
		dprintf(1, "ok\n");
		return 0;
	}
	CHECK(!"a known case");
}
