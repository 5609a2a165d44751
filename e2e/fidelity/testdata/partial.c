/* A call that has transferred a part of its data is not cut short. The peer takes a little now and then, so each freeze finds new progress. */
#include "case.h"
#include <pty.h>
#include <sys/sendfile.h>
#include <sys/uio.h>
#include <termios.h>

enum { SIZE = 8 << 20, FIRST = 1000 };

static char *pattern(long size)
{
	char *p = malloc(size);

	for (long i = 0; i < size; i++)
		p[i] = i % 251;
	return p;
}

static int migrated(void)
{
	return !access("/migrated", F_OK);
}

static void ended_well(pid_t child)
{
	int status;

	CHECK(waitpid(child, &status, 0) == child && status == 0);
}

/* SENDS has one child make the call, and another read from in. */
#define SENDS(in, size, call) do { \
	char *data = pattern(size); \
	struct iovec parts[] = { { data, FIRST }, { data, 0 }, { data + FIRST, (size) / 2 - FIRST }, { data + (size) / 2, (size) / 2 } }; \
	pid_t sender = SYS(fork()); \
	(void)parts; \
	if (!sender) { CHECK((call) == (size)); _exit(0); } \
	pid_t reader = SYS(fork()); \
	if (!reader) read_slowly(in, data, size); \
	migration(); \
	ended_well(sender), ended_well(reader); } while (0)

static void read_slowly(int fd, const char *data, long size)
{
	char part[4096];

	for (long at = 0, n; at < size; at += n) {
		while (at > size / 4 && !migrated())
			usleep(50000);
		if (!migrated())
			usleep(20000);
		CHECK(events(fd) && (n = read(fd, part, sizeof part)) > 0 && !memcmp(part, data + at, n));
	}
	_exit(0);
}

static void tcp_pair(int ends[2])
{
	int listener = bound(SOCK_STREAM, "127.0.0.1", 0);

	set_option(listener, SOL_SOCKET, SO_RCVBUF, 32768);
	ends[1] = connected(SOCK_STREAM, "127.0.0.1", port_of(listener));
	ends[0] = accepted(listener);
	set_option(ends[1], SOL_SOCKET, SO_SNDBUF, 32768);
}

static void unix_pair(int ends[2])
{
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, ends));
}

static void terminal_pair(int ends[2], int least)
{
	struct termios t = {};

	cfmakeraw(&t);
	t.c_cc[VMIN] = least;
	SYS(openpty(&ends[1], &ends[0], NULL, &t, NULL));
}

static int e[2];

CASE(write_pipe) { SYS(pipe(e)); SENDS(e[0], SIZE, write(e[1], data, SIZE)); }
CASE(writev_pipe) { SYS(pipe(e)); SENDS(e[0], SIZE, writev(e[1], parts, 4)); }
CASE(send_tcp) { tcp_pair(e); SENDS(e[0], SIZE, send(e[1], data, SIZE, MSG_NOSIGNAL)); }
CASE(sendmsg_unix) { unix_pair(e); SENDS(e[0], SIZE, sendmsg(e[1], &(struct msghdr){ .msg_iov = parts, .msg_iovlen = 4 }, 0)); }
CASE(write_terminal) { terminal_pair(e, 1); SENDS(e[1], SIZE, write(e[0], data, SIZE)); }

CASE(sendfile_tcp)
{
	int file = SYS(open("file", O_RDWR | O_CREAT, 0600));

	put_pattern(file, SIZE);
	tcp_pair(e);
	SENDS(e[0], SIZE, sendfile(e[1], file, &(off_t){ 0 }, 2 * SIZE));
}

CASE(splice_tcp)
{
	const int size = 1 << 20;
	int source[2];

	SYS(pipe(source));
	SYS(fcntl(source[0], F_SETPIPE_SZ, size));
	CHECK(write(source[1], pattern(size), size) == size);
	tcp_pair(e);
	SENDS(e[0], size, splice(source[0], NULL, e[1], NULL, 2 * size, 0));
}

/* RECEIVES has a child make the call, which gets "abcd" before the migration and "efgh" after it. */
#define RECEIVES(call) do { \
	char data[32] = ""; \
	struct iovec parts[] = { { data, 3 }, { data + 3, 2 }, { data + 5, 3 } }; \
	(void)parts; \
	put(e[1], "abcd"); \
	pid_t child = SYS(fork()); \
	if (!child) { CHECK((call) == 8 && !strcmp(data, "abcdefgh")); _exit(0); } \
	migration(); \
	put(e[1], "efgh"); \
	ended_well(child); } while (0)

CASE(waitall_tcp) { tcp_pair(e); RECEIVES(recv(e[0], data, 8, MSG_WAITALL)); }
CASE(waitall_peek) { tcp_pair(e); RECEIVES(recv(e[0], data, 8, MSG_WAITALL | MSG_PEEK)); }
CASE(waitall_recvmsg) { unix_pair(e); RECEIVES(recvmsg(e[0], &(struct msghdr){ .msg_iov = parts, .msg_iovlen = 3 }, MSG_WAITALL)); }
CASE(low_water) { unix_pair(e); set_option(e[0], SOL_SOCKET, SO_RCVLOWAT, 8); RECEIVES(read(e[0], data, sizeof data)); }
CASE(terminal_minimum) { terminal_pair(e, 8); RECEIVES(read(e[0], data, sizeof data)); }

CASE(several_datagrams)
{
	char data[9] = "";
	struct iovec parts[] = { { data, 4 }, { data + 4, 4 } };
	struct mmsghdr all[] = { { { .msg_iov = parts, .msg_iovlen = 1 } }, { { .msg_iov = parts + 1, .msg_iovlen = 1 } } };

	SYS(socketpair(AF_UNIX, SOCK_DGRAM, 0, e));
	put(e[1], "abcd");
	pid_t child = SYS(fork());
	if (!child)
		CHECK(recvmmsg(e[0], all, 2, 0, NULL) == 2 && !strcmp(data, "abcdefgh")), _exit(0);
	migration();
	put(e[1], "efgh");
	ended_well(child);
}

/* Without the program's header there is no known room behind its code. */
CASE(no_room)
{
	extern char __executable_start[];

	SYS(mprotect(__executable_start, 4096, PROT_READ | PROT_WRITE));
	__executable_start[0] = 0;
	SYS(pipe(e));
	SENDS(e[0], SIZE, write(e[1], data, SIZE));
}

static void nothing(int signal)
{
}

CASE(signal_still_ends_it)
{
	SYS(pipe(e));
	pid_t child = SYS(fork());
	if (!child) {
		SYS(sigaction(SIGUSR1, &(struct sigaction){ .sa_handler = nothing }, NULL));
		CHECK(write(e[1], pattern(SIZE), SIZE) == fcntl(e[1], F_GETPIPE_SZ) && migrated());
		_exit(0);
	}
	migration();
	SYS(kill(child, SIGUSR1));
	ended_well(child);
}
