#include "case.h"
#include <grp.h>
#include <sched.h>
#include <sys/epoll.h>
#include <sys/mount.h>
#include <sys/statvfs.h>

static void become(int id)
{
	SYS(setgroups(1, &(gid_t){ id + 2 }));
	SYS(setgid(id + 1));
	SYS(setuid(id));
}

/* pid 0 matches any. */
static int peer_is(int fd, pid_t pid, uid_t id)
{
	struct ucred peer;

	SYS(getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){ sizeof peer }));
	return (!pid || peer.pid == pid) && peer.uid == id && peer.gid == id + 1 && get_option(fd, SOL_SOCKET, SO_PEERGROUPS) == id + 2;
}

static void client_credentials(int type, const char *name, int keep_listener)
{
	int listener = bound(type, name, 0), epoll = SYS(epoll_create1(0));
	pid_t client = CHILD(close(listener), become(1000), put(connected(type, name, 0), "unread"));
	int fd = SYS(accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)), copy = dup(fd);
	struct epoll_event event = { EPOLLIN, { .u64 = 0x8123456789abcdef } };
	struct address own = address(name, 0), now = { .size = sizeof now.storage };

	SYS(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event));
	set_option(fd, SOL_SOCKET, SO_SNDBUF, 10000);
	if (!keep_listener)
		close(listener);
	migration();
	CHECK(peer_is(fd, client, 1000) && peer_is(copy, client, 1000));
	CHECK(fcntl(fd, F_GETFD) == FD_CLOEXEC && fcntl(copy, F_GETFD) == 0 && fcntl(fd, F_GETFL) & O_NONBLOCK);
	CHECK(get_option(fd, SOL_SOCKET, SO_SNDBUF) == 20000);
	SYS(getsockname(fd, &now.any, &now.size));
	CHECK(!keep_listener || !memcmp(&own, &now, own.size));
	CHECK(epoll_wait(epoll, &event, 1, 0) == 1 && event.data.u64 == 0x8123456789abcdef);
	CHECK(got(fd, "unread"));
	CHECK(getgroups(0, NULL) == 0 && geteuid() == 0);
	kill(client, SIGKILL);
	CHECK(got(fd, ""));
}

CASE(peer_path) { client_credentials(SOCK_STREAM, "/run/peer", 1); }
CASE(peer_relative) { client_credentials(SOCK_STREAM, "peer", 1); }
CASE(peer_abstract) { client_credentials(SOCK_SEQPACKET, "@peer", 1); }
CASE(peer_listener_closed) { client_credentials(SOCK_STREAM, "@closed", 0); }

CASE(peer_exited)
{
	int listener = bound(SOCK_STREAM, "@exited", 0);

	kill(CHILD(become(1000), put(connected(SOCK_STREAM, "@exited", 0), "last")), SIGKILL), wait(NULL);
	int fd = accepted(listener);
	migration();
	CHECK(peer_is(fd, 0, 1000) && got(fd, "last") && got(fd, ""));
}

CASE(peer_server)
{
	pid_t server = CHILD(become(2000), bound(SOCK_STREAM, "@server", 0));

	migration();
	CHECK(peer_is(connected(SOCK_STREAM, "@server", 0), server, 2000));
}

/* A pair with signal-driven I/O, and a descriptor on its way. */
CASE(peer_pair)
{
	int pair[2], line[2];
	struct { struct cmsghdr head; int fd; } control = { { CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS } };
	struct msghdr msg = { .msg_iov = &(struct iovec){ (char[1]){}, 1 }, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control };
	sigset_t io;

	become(3000);
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair));
	SYS(pipe(line));
	control.fd = line[1];
	SYS(sendmsg(pair[0], &msg, 0));
	sigemptyset(&io), sigaddset(&io, SIGIO), sigprocmask(SIG_BLOCK, &io, NULL);
	for (int i = 0; i < 2; i++)
		fcntl(pair[i], F_SETOWN, getpid()), fcntl(pair[i], F_SETFL, O_ASYNC);
	migration();
	CHECK(peer_is(pair[0], getpid(), 3000) && peer_is(pair[1], getpid(), 3000));
	CHECK(sigtimedwait(&io, NULL, &(struct timespec){}) == -1);
	CHECK(recvmsg(pair[1], &msg, MSG_DONTWAIT) == 1 && control.fd != line[1]);
	put(control.fd, "passed"), CHECK(got(line[0], "passed"));
	put(pair[1], "signal"), CHECK(sigtimedwait(&io, NULL, &(struct timespec){}) == SIGIO);
}

CASE(renamed_socket)
{
	int listener = bound(SOCK_STREAM, "/run/before", 0);

	SYS(rename("/run/before", "/run/after"));
	migration();
	connected(SOCK_STREAM, "/run/after", 0), accepted(listener);
	CHECK(access("/run/before", F_OK) == -1);
}

CASE(mounted_socket)
{
	struct statvfs fs;

	mkdir("run", 0755), SYS(mount("none", "run", "tmpfs", 0, NULL));
	int server = bound(SOCK_DGRAM, "run/log", 0);
	SYS(unshare(CLONE_NEWNS));
	close(creat("log", 0600)), SYS(mount("run/log", "log", NULL, MS_BIND, NULL));
	SYS(mount(NULL, "log", NULL, MS_REMOUNT | MS_BIND | MS_RDONLY, NULL));
	migration();
	put(connected(SOCK_DGRAM, "log", 0), "line"), CHECK(got(server, "line"));
	CHECK(statvfs("log", &fs) == 0 && fs.f_flag & ST_RDONLY);
}

/* group returns the number after a field of mountinfo, such as " shared:": 0 if the mount lacks the field, and -1 if it has no number. */
static int group(const char *name, const char *field)
{
	char line[1024], point[600], *cwd = getcwd(NULL, 0), *at;
	FILE *mounts = fopen("/proc/self/mountinfo", "r");
	int found = 0, n = 0;

	sprintf(point, " %s/%s ", cwd, name);
	while (fgets(line, sizeof line, mounts))
		if (strstr(line, point) && ++found && (at = strstr(line, field)))
			n = atoi(at + strlen(field)) ?: -1;
	CHECK(found == 1), fclose(mounts);
	return n;
}

static void bind_file(const char *from, const char *to, int propagation)
{
	close(creat(to, 0600)), SYS(mount(from, to, NULL, MS_BIND, NULL));
	if (propagation)
		SYS(mount(NULL, to, NULL, propagation, NULL));
}

CASE(mounted_socket_propagation)
{
	const char *shared = " shared:", *master = " master:";

	SYS(unshare(CLONE_NEWNS)), SYS(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL));
	mkdir("run", 0755), SYS(mount("none", "run", "tmpfs", 0, NULL)), SYS(mount(NULL, "run", NULL, MS_SHARED, NULL));
	int server = bound(SOCK_DGRAM, "run/log", 0);
	bind_file("run/log", "last", 0); /* listed before its master */
	bind_file("run/log", "peer", 0), bind_file("run/log", "private", MS_PRIVATE), bind_file("run/log", "unbindable", MS_UNBINDABLE);
	bind_file("run/log", "slave", MS_SLAVE);
	SYS(mount(NULL, "last", NULL, MS_SLAVE, NULL)), SYS(mount(NULL, "last", NULL, MS_SHARED, NULL));
	bind_file("last", "both", 0), bind_file("last", "its_peer", 0), SYS(mount(NULL, "last", NULL, MS_SLAVE, NULL));
	for (int migrated = 0; migrated < 2; migrated++) {
		if (migrated)
			migration();
		int run = group("run", shared), both = group("both", shared);
		CHECK(run && group("peer", shared) == run && !group("peer", master));
		CHECK(!group("private", shared) && !group("private", master) && group("unbindable", " unbindable "));
		CHECK(!group("slave", shared) && group("slave", master) == run);
		CHECK(both && both != run && group("both", master) == run);
		CHECK(group("its_peer", shared) == both && group("its_peer", master) == run);
		CHECK(!group("last", shared) && group("last", master) == both);
	}
	put(connected(SOCK_DGRAM, "last", 0), "line"), CHECK(got(server, "line"));
}

/* Another mount covers its master. */
FIXTURE(mounted_socket_hidden_master)
{
	SYS(unshare(CLONE_NEWNS)), SYS(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL));
	mkdir("run", 0755), mkdir("hidden", 0755), SYS(mount("none", "run", "tmpfs", 0, NULL));
	bound(SOCK_DGRAM, "run/log", 0);
	SYS(mount("run", "hidden", NULL, MS_BIND, NULL)), SYS(mount(NULL, "hidden", NULL, MS_SHARED, NULL));
	bind_file("hidden/log", "slave", MS_SLAVE);
	SYS(mount("none", "hidden", "tmpfs", 0, NULL));
	migration();
}

/* To bind its sockets, one process keeps entering another mount namespace. Meanwhile a second one opens files in the namespace that it has left. */
FIXTURE(files_beside_foreign_sockets)
{
	enum { COUNT = 300, FIRST = 400 };
	const char *texts[] = { "outer", "inner" };
	char name[16];

	SYS(mkdir("private", 0755));
	for (int i = 0; i < COUNT; i++)
		sprintf(name, "s%d", i), bound(SOCK_DGRAM, name, 0);
	for (int inner = 0; inner < 2; inner++) {
		if (inner) {
			SYS(unshare(CLONE_NEWNS)), SYS(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL));
			SYS(mount("none", "private", "tmpfs", 0, NULL));
		}
		int fd = SYS(creat("private/file", 0600));
		put(fd, texts[inner]), close(fd);
		for (int i = inner; i < 2 * COUNT; i += 2)
			fd = SYS(open("private/file", O_RDONLY)), SYS(dup2(fd, FIRST + i)), close(fd);
	}
	if (SYS(fork())) {
		SYS(close_range(FIRST, ~0U, 0));
		for (;;)
			pause();
	}
	SYS(close_range(3, FIRST - 1, 0));
	migration();
	for (int i = 0; i < 2 * COUNT; i++)
		CHECK(got(FIRST + i, texts[i % 2]));
}

FIXTURE(unix_unaccepted)
{
	bound(SOCK_STREAM, "/run/unaccepted", 0), put(connected(SOCK_STREAM, "/run/unaccepted", 0), "request");
	migration();
}

FIXTURE(unix_credentials_unread)
{
	set_option(bound(SOCK_DGRAM, "@log", 0), SOL_SOCKET, SO_PASSCRED, 1);
	put(connected(SOCK_DGRAM, "@log", 0), "line");
	migration();
}

FIXTURE(unix_request_unread)
{
	struct address server = address("@service", 0);

	bound(SOCK_DGRAM, "@service", 0);
	SYS(sendto(bound(SOCK_DGRAM, "@caller", 0), "?", 1, 0, &server.any, server.size));
	migration();
}

FIXTURE(unix_linked)
{
	bound(SOCK_STREAM, "first", 0), SYS(link("first", "second"));
	migration();
}

CASE(directory_times)
{
	const char *names[] = { "sockets", "sockets/s", "spool" };
	struct stat st;

	mkdir("sockets", 0755), mkdir("spool", 0755), bound(SOCK_STREAM, "sockets/s", 0);
	SYS(creat("spool/f", 0644)), SYS(unlink("spool/f"));
	for (int i = 0; i < 3; i++)
		SYS(utimensat(AT_FDCWD, names[i], (struct timespec[]){ { 1000000000 }, { 1000000000, 7 } }, 0));
	migration();
	for (int i = 0; i < 3; i++)
		if (stat(names[i], &st) || st.st_mtim.tv_sec != 1000000000 || st.st_mtim.tv_nsec != 7)
			failed(__FILE__, __LINE__, names[i]);
}
