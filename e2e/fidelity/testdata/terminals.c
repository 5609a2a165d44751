/* Pseudo terminals. */
#include "case.h"
#include <pty.h>
#include <sys/ioctl.h>

static int master, slave;

static void open_terminal(int raw)
{
	struct termios t;

	SYS(openpty(&master, &slave, NULL, NULL, NULL)), SYS(tcgetattr(slave, &t));
	if (raw)
		cfmakeraw(&t);
	SYS(tcsetattr(slave, TCSANOW, &t));
}

static int is_empty(int fd) { return !poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, 100); }

static void await_unread(int fd, int count)
{
	for (int n = 0; SYS(ioctl(fd, FIONREAD, &n)), n != count;)
		usleep(1000);
}

/* One read must return exactly the text. */
static int got_line(int fd, const char *text)
{
	char buf[256];

	return events(fd) && read(fd, buf, sizeof buf) == (ssize_t)strlen(text) && !memcmp(buf, text, strlen(text));
}

CASE(terminal_lines)
{
	const char *shown = "out\r\none\r\n^\b^Ctwohalf";

	open_terminal(0);
	put(slave, "out\n"), put(master, "one\r\26\3two\4\4half"), await_unread(master, strlen(shown));
	migration();
	CHECK(got_line(master, shown) && got_line(slave, "one\n") && got_line(slave, "\3two") && got_line(slave, "") && is_empty(slave));
	put(master, "\177t\r");
	CHECK(got_line(slave, "halt\n"));
}

/* Writes the pattern in pieces until nothing more fits. */
static long fill_up(int fd, int piece)
{
	char buf[piece];
	long at = 0;

	SYS(fcntl(fd, F_SETFL, O_NONBLOCK));
	for (int refused = 0; refused < 5;) {
		for (int i = 0; i < piece; i++)
			buf[i] = (at + i) % 251;
		long n = write(fd, buf, piece);
		if (n > 0)
			at += n, refused = 0;
		else
			refused++, usleep(20000);
	}
	return at;
}

CASE(terminal_full)
{
	enum { KINDS = 6 };
	int pieces[KINDS] = { 1, 100, 513, 1500, 1792, 30000 }, masters[KINDS], slaves[KINDS];
	long in[KINDS], out[KINDS];

	for (int i = 0; i < KINDS; i++) {
		open_terminal(1);
		in[i] = fill_up(masters[i] = master, pieces[i]), out[i] = fill_up(slaves[i] = slave, pieces[i]);
	}
	migration();
	for (int i = 0; i < KINDS; i++)
		CHECK(got_pattern(slaves[i], in[i]) && got_pattern(masters[i], out[i]) && is_empty(slaves[i]) && is_empty(masters[i]));
}

CASE(terminal_pasted)
{
	struct termios t;
	char line[32];

	open_terminal(0), SYS(tcgetattr(slave, &t)), t.c_lflag &= ~ECHO, SYS(tcsetattr(slave, TCSANOW, &t));
	for (int i = 0; i < 800; i++)
		sprintf(line, "line %d\r", i), put(master, line);
	migration();
	for (int i = 0; i < 800; i++)
		sprintf(line, "line %d\n", i), CHECK(got_line(slave, line));
	CHECK(is_empty(slave) && is_empty(master));
}

CASE(terminal_stopped)
{
	open_terminal(0), SYS(fcntl(slave, F_SETFL, O_NONBLOCK));
	put(slave, "before"), SYS(ioctl(master, TIOCPKT, &(int){ 1 })), put(master, "\23");
	CHECK(poll(&(struct pollfd){ .fd = master, .events = POLLPRI }, 1, 10000) == 1);
	migration();
	CHECK(write(slave, "x", 1) == -1 && errno == EAGAIN && got_line(master, (char[]){ TIOCPKT_STOP, 0 }));
	char buf[16];
	CHECK(read(master, buf, sizeof buf) == 7 && !memcmp(buf, "\0before", 7));
	put(master, "\21");
	CHECK(events(master) && got_line(master, (char[]){ TIOCPKT_START, 0 }) && write(slave, "x", 1) == 1);
}

CASE(terminal_suspended)
{
	open_terminal(0), SYS(fcntl(slave, F_SETFL, O_NONBLOCK)), SYS(tcflow(slave, TCOOFF));
	migration();
	CHECK(write(slave, "x", 1) == -1 && !tcflow(slave, TCOON) && write(slave, "x", 1) == 1);
}

CASE(terminal_left)
{
	open_terminal(0), put(slave, "bye\n"), close(slave);
	migration();
	CHECK(got_line(master, "bye\r\n") && events(master) == POLLHUP);
}

CASE(terminal_high_number)
{
	int below[60];

	for (int i = 0; i < 60; i++)
		below[i] = SYS(posix_openpt(O_RDWR | O_NOCTTY));
	open_terminal(0);
	for (int i = 0; i < 60; i++)
		close(below[i]);
	migration();
	put(slave, "x");
	CHECK(got(master, "x"));
}

/* A shell's foreground job has /dev/tty open, as a pager has. Another member of the session has given the terminal up. */
CASE(terminal_of_a_session)
{
	int go[2], done[2];

	open_terminal(0), SYS(pipe(go)), SYS(pipe(done)), SYS(fcntl(master, F_SETFL, O_NONBLOCK));
	signal(SIGTTOU, SIG_IGN);
	if (!SYS(fork())) {
		close(master), SYS(setsid()), SYS(ioctl(slave, TIOCSCTTY, 0));
		if (!SYS(fork())) {
			SYS(ioctl(slave, TIOCNOTTY)), put(done[1], "."), SYS(read(go[0], (char[1]){ 0 }, 1));
			CHECK(open("/dev/tty", O_RDWR) == -1);
			put(done[1], ".");
		} else if (!SYS(fork())) {
			int tty = SYS(open("/dev/tty", O_RDWR));

			SYS(setpgid(0, 0)), SYS(tcsetpgrp(tty, getpid())), put(done[1], "."), SYS(read(go[0], (char[1]){ 0 }, 1));
			CHECK(tcgetpgrp(slave) == getpid() && !tcsetpgrp(tty, getsid(0)));
			put(tty, "a"), put(SYS(open("/dev/tty", O_RDWR)), "b"), put(done[1], ".");
		}
		for (;;)
			pause();
	}
	CHECK(got(done[0], ".") && got(done[0], "."));
	migration();
	put(go[1], "..");
	CHECK(got(done[0], ".") && got(done[0], ".") && got(master, "a") && got(master, "b") && fcntl(master, F_GETFL) & O_NONBLOCK);
}

FIXTURE(terminal_exclusive)
{
	open_terminal(0), SYS(ioctl(slave, TIOCEXCL));
	migration();
}

static long fill_terminal(int fd, long size)
{
	static const char text[1792] = "x";
	long sum = 0, n;

	for (int idle = 0; idle < 20; idle++, usleep(5000))
		while ((n = write(fd, text, size)) > 0)
			sum += n;
	return sum;
}

static long empty_terminal(int fd)
{
	char text[4096];
	long sum = 0, n;

	while ((n = read(fd, text, sizeof text)) > 0)
		sum += n;
	return sum;
}

/* The small buffers that it has used before are exempt from the kernel's limit. */
CASE(used_terminal_holds_more)
{
	struct termios raw = {};
	long held[2];
	int ends[2];

	cfmakeraw(&raw);
	SYS(openpty(&ends[0], &ends[1], NULL, &raw, NULL));
	SYS(fcntl(ends[0], F_SETFL, O_NONBLOCK) | fcntl(ends[1], F_SETFL, O_NONBLOCK));
	for (int i = 0; i < 2; i++) {
		fill_terminal(ends[i], 256), empty_terminal(ends[!i]);
		held[i] = fill_terminal(ends[i], 1792);
		held[i] += fill_terminal(ends[i], 256);
	}
	migration();
	CHECK(empty_terminal(ends[1]) == held[0] && empty_terminal(ends[0]) == held[1]);
}
