/* What a process leaves behind that has exited, and that its parent has not yet waited for. */
#include "case.h"
#include <sys/file.h>
#include <sys/syscall.h>

static pid_t unreaped(pid_t child)
{
	SYS(kill(child, SIGKILL));
	SYS(waitid(P_PID, child, &(siginfo_t){}, WEXITED | WNOWAIT));
	return child;
}

static int reaped(pid_t child)
{
	int status;

	return waitpid(child, &status, WNOHANG) == child && WTERMSIG(status) == SIGKILL;
}

static uid_t peer_user(int fd)
{
	struct ucred peer;

	SYS(getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){ sizeof peer }));
	return peer.uid;
}

/* As systemd holds the journal's connection of a service that has just ended. */
CASE(zombie_client)
{
	int listener = bound(SOCK_STREAM, "@zombie-client", 0);
	pid_t child = unreaped(CHILD(SYS(setuid(1000)), put(connected(SOCK_STREAM, "@zombie-client", 0), "last")));
	int fd = accepted(listener);

	migration();
	CHECK(peer_user(fd) == 1000 && got(fd, "last") && got(fd, "") && reaped(child));
}

CASE(zombie_listener)
{
	int listener = bound(SOCK_STREAM, "@zombie-listener", 0);
	pid_t child = unreaped(CHILD(SYS(setuid(1000)), SYS(listen(listener, 5))));

	migration();
	CHECK(peer_user(connected(SOCK_STREAM, "@zombie-listener", 0)) == 1000 && reaped(child));
}

CASE(zombie_pidfd)
{
	pid_t child = CHILD();
	int fd = SYS(syscall(SYS_pidfd_open, child, 0));

	unreaped(child);
	migration();
	CHECK(events(fd) & POLLIN && reaped(child));
}

CASE(zombie_signal_owner)
{
	pid_t child = CHILD();
	int fd = bound(SOCK_DGRAM, "127.0.0.1", 0);

	SYS(fcntl(fd, F_SETOWN, child));
	unreaped(child);
	migration();
	CHECK(fcntl(fd, F_GETOWN) == child && reaped(child));
}

CASE(zombie_lock)
{
	int fd = SYS(open("lock", O_CREAT | O_RDWR, 0600));
	pid_t child = unreaped(CHILD(SYS(flock(fd, LOCK_EX))));

	migration();
	CHECK(flock(SYS(open("lock", O_RDWR)), LOCK_SH | LOCK_NB) == -1 && reaped(child));
}
