/* Files that are opened, closed and replaced. */
#include "twins.h"
#include <linux/aio_abi.h>
#include <linux/netlink.h>
#include <poll.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/signalfd.h>
#include <sys/xattr.h>

FIXTURE(fits_new_files)
{
	int fd, dir, counter, set, timer, signals, pipes[2], fifo, lonely, moved[2], pidfd;
	struct signalfd_siginfo signal;
	struct epoll_event fired[2];
	char *copy, *view, c;
	eventfd_t count;
	sigset_t mask;

	SYS(pipe(moved));
	early();
	fd = file("f", 3, 'f');
	SYS(lseek(fd, 5, SEEK_SET));
	copy = map(2, MAP_PRIVATE, fd, 0), view = map(3, MAP_SHARED, fd, 0);
	copy[0] = 'c';
	SYS(mprotect(copy, PAGE, PROT_READ));
	dir = SYS(open(".", O_PATH));
	counter = SYS(eventfd(4, EFD_NONBLOCK)), set = SYS(epoll_create1(EPOLL_CLOEXEC)), timer = SYS(timerfd_create(CLOCK_MONOTONIC, 0));
	SYS(timerfd_settime(timer, 0, &(struct itimerspec){ .it_value.tv_sec = 1000 }, NULL));
	sigemptyset(&mask), sigaddset(&mask, SIGUSR1), sigprocmask(SIG_BLOCK, &mask, NULL);
	signals = SYS(signalfd(-1, &mask, 0));
	pidfd = SYS(syscall(SYS_pidfd_open, getpid(), 0));
	SYS(pipe2(pipes, O_NONBLOCK));
	SYS(fcntl(pipes[0], F_SETPIPE_SZ, 64 * PAGE));
	put(pipes[1], "piped");
	SYS(close(pipes[1]));
	SYS(mkfifo("fifo", 0600));
	put(fifo = SYS(open("fifo", O_RDWR)), "queued");
	lonely = SYS(mkfifo("lonely", 0600) ?: open("lonely", O_RDONLY | O_NONBLOCK));
	put(moved[1], "moved");
	SYS(dup2(moved[0], 90) | close(moved[0]));
	watch(set, EPOLL_CTL_ADD, counter, 1);
	watch(set, EPOLL_CTL_ADD, timer, 2);
	last();
	view[PAGE] = 'v';
	CHECK(poll(&(struct pollfd){ lonely, POLLIN }, 1, 0) == 0);
	CHECK(lseek(fd, 0, SEEK_CUR) == 5 && pread(fd, &c, 1, PAGE) == 1 && c == 'v' && copy[0] == 'c' && copy[1] == 'f' && !faccessat(dir, "f", F_OK, 0));
	CHECK(epoll_wait(set, fired, 2, 0) == 1 && fired[0].data.u64 == 1 && !eventfd_read(counter, &count) && count == 4 && eventfd_read(counter, &count));
	CHECK(!syscall(SYS_pidfd_send_signal, pidfd, SIGUSR1, NULL, 0) && read(signals, &signal, sizeof signal) > 0 && signal.ssi_signo == SIGUSR1);
	CHECK(fcntl(pipes[0], F_GETPIPE_SZ) == 64 * PAGE && got(pipes[0], "piped") && got(pipes[0], "") && got(fifo, "queued") && got(90, "moved"));
}

FIXTURE(fits_memfds)
{
	int old = SYS(memfd_create("old", 0)), sealed;
	char *view;

	put(old, "old");
	early();
	view = map(1, MAP_SHARED, old, 0);
	put(sealed = SYS(memfd_create("sealed", MFD_ALLOW_SEALING)), "sealed");
	SYS(fcntl(sealed, F_ADD_SEALS, F_SEAL_WRITE) | lseek(sealed, 4, SEEK_SET));
	last();
	CHECK(pwrite(old, "n", 1, 0) == 1 && !strcmp(view, "nld") && got(sealed, "ed") && fcntl(sealed, F_GET_SEALS) == F_SEAL_WRITE);
}

FIXTURE(fits_deleted_files)
{
	int fd = file("f", 1, 'o'), replaced, reader;
	char c, *view;

	early();
	reader = SYS(open("f", O_RDONLY | O_NOFOLLOW)); /* as shm_open does */
	SYS(unlink("f") | pwrite(fd, "n", 1, 9 * PAGE));
	view = map(1, MAP_SHARED, replaced = file("g", 1, 'g'), 0);
	SYS(close(file("h", 1, 'h')) | rename("h", "g"));
	last();
	view[0] = 'v';
	CHECK(fcntl(reader, F_GETFL) & O_NOFOLLOW);
	CHECK(pwrite(fd, "w", 1, 0) == 1 && pread(reader, &c, 1, 0) == 1 && c == 'w' && pread(reader, &c, 1, 9 * PAGE) == 1 && c == 'n' && access("f", F_OK));
	CHECK(pread(replaced, &c, 1, 0) == 1 && c == 'v' && pread(SYS(open("g", O_RDONLY)), &c, 1, 0) == 1 && c == 'h');
}

/* Both dumps name the same path. */
FIXTURE(fits_replaced_file)
{
	int fd = file("f", 1, 'o');
	char c;

	early();
	SYS(unlink("f"));
	SYS(mkdir("f", 0700)); /* so that the copy cannot take the new file for the old one */
	SYS(dup2(file("f/g", 1, 'n'), fd));
	SYS(close(fd + 1));
	SYS(rename("f/g", "g"));
	SYS(rmdir("f"));
	SYS(rename("g", "f"));
	last();
	SYS(pwrite(fd, "x", 1, 1));
	CHECK(pread(fd, &c, 1, 0) == 1 && c == 'n' && pread(SYS(open("f", O_RDONLY)), &c, 1, 1) == 1 && c == 'x');
}

static int byte_at(int fd, long at) { char c; return pread(fd, &c, 1, at) == 1 ? c : -1; }

/* The file that is replaced has the name of a deleted one, which is still mapped. */
FIXTURE(fits_replaced_namesake)
{
	int fd;

	map(1, MAP_SHARED, fd = file("db", 1, '1'), 0);
	SYS(close(fd) | close(file("new", 1, '2')) | rename("new", "db"));
	fd = SYS(open("db", O_RDWR));
	early();
	SYS(close(fd) | close(file("new", 1, '3')) | rename("new", "db"));
	CHECK(open("db", O_RDWR) == fd);
	last();
	CHECK(byte_at(fd, 0) == '3' && pwrite(fd, "4", 1, 0) == 1 && byte_at(SYS(open("db", O_RDONLY)), 0) == '4');
}

/* The page at the end of the shorter size has become a hole. */
FIXTURE(fits_truncated_in_memory)
{
	int grown = file("/dev/shm/grown", 1024, 'o'), shrunk = file("/dev/shm/shrunk", 1024, 'o');

	put(grown, "tail");
	early();
	CHECK(!ftruncate(grown, 512 * PAGE) && !ftruncate(grown, 2048 * PAGE) && !ftruncate(shrunk, 512 * PAGE) && !ftruncate(shrunk, 600 * PAGE + 100));
	last();
	CHECK(byte_at(grown, 0) == 'o' && byte_at(grown, 1024 * PAGE) == 0 && byte_at(shrunk, 600 * PAGE) == 0);
}

static int refuses_a_lock(int fd, int posix)
{
	char link[64];
	int status;
	pid_t child = SYS(fork());

	sprintf(link, "/proc/self/fd/%d", fd);
	if (!child)
		_exit(posix ? fcntl(fd, F_SETLK, &(struct flock){ F_WRLCK }) != 0 : flock(SYS(open(link, O_RDWR)), LOCK_EX | LOCK_NB) != 0);
	SYS(waitpid(child, &status, 0));
	return status != 0;
}

FIXTURE(fits_locks_on_other_files)
{
	int pipes[2], pair[2], null = SYS(open("/dev/null", O_RDWR));

	CHILD(SYS(flock(SYS(open("/dev/zero", O_RDWR)), LOCK_EX)));
	SYS(pipe(pipes) | socketpair(AF_UNIX, SOCK_STREAM, 0, pair));
	SYS(flock(pipes[1], LOCK_EX) | flock(null, LOCK_EX) | fcntl(pipes[1], F_SETLK, &(struct flock){ F_WRLCK }) | fcntl(pair[0], F_SETLK, &(struct flock){ F_WRLCK }));
	early();
	last();
	CHECK(refuses_a_lock(pipes[1], 0) && refuses_a_lock(pipes[1], 1) && refuses_a_lock(pair[0], 1) && refuses_a_lock(null, 0));
	CHECK(refuses_a_lock(SYS(open("/dev/zero", O_RDWR)), 0));
}

/* A child makes its own signalfd and epoll set, under the numbers that its parent's had. */
FIXTURE(fits_signalfd_of_a_child)
{
	int signals, set, status, up[2];
	sigset_t mask;
	pid_t child;

	SYS(pipe(up));
	sigemptyset(&mask), sigaddset(&mask, SIGUSR1), sigprocmask(SIG_BLOCK, &mask, NULL);
	signals = SYS(signalfd(-1, &mask, 0)), set = SYS(epoll_create1(0));
	watch(set, EPOLL_CTL_ADD, signals, 1);
	early();
	close(set), close(signals);
	if (!(child = SYS(fork()))) {
		signals = SYS(signalfd(-1, &mask, 0)), set = SYS(epoll_create1(0));
		watch(set, EPOLL_CTL_ADD, signals, 1);
		put(up[1], ".");
		_exit(epoll_wait(set, &(struct epoll_event){}, 1, -1) != 1);
	}
	CHECK(got(up[0], "."));
	last();
	alarm(60);
	SYS(kill(child, SIGUSR1));
	CHECK(wait(&status) == child && status == 0);
}

FIXTURE(unfit_dead_peer)
{
	int server = bound(SOCK_DGRAM, "@twins", 0), client = connected(SOCK_DGRAM, "@twins", 0);

	early();
	close(server);
	CHECK(write(client, "x", 1) == -1 && errno == ECONNREFUSED);
	last();
	CHECK(write(client, "x", 1) == -1 && errno == ENOTCONN);
}

FIXTURE(unfit_one_shot_watch)
{
	char event[4096];
	int log = file("/dev/shm/log", 1, 'o'), instance = SYS(inotify_init1(IN_NONBLOCK));

	SYS(inotify_add_watch(instance, "/dev/shm/log", IN_CLOSE_WRITE | IN_ONESHOT));
	early();
	put(log, "x");
	last();
	close(log);
	CHECK(read(instance, event, sizeof event) > 0);
}

/* The copy keeps the files of both FIFOs and of the socket. It runs alone: another FIFO could get the inode number that it frees. */
FIXTURE(special_files)
{
	int used, replaced, server = bound(SOCK_DGRAM, "/cases/special_files/socket", 0);

	SYS(mkfifo("used", 0600) | mkfifo("replaced", 0600));
	put(used = SYS(open("used", O_RDWR)), "old"), put(replaced = SYS(open("replaced", O_RDWR)), "old");
	early();
	CHECK(got(used, "old"));
	put(used, "new");
	SYS(close(replaced)), SYS(unlink("replaced")), SYS(mkfifo("replaced", 0640)), SYS(utimes("socket", NULL));
	put(replaced = SYS(open("replaced", O_RDWR)), "other");
	last();
	CHECK(got(SYS(open("used", O_RDONLY)), "new") && got(SYS(open("replaced", O_RDONLY)), "other"));
	put(connected(SOCK_DGRAM, "/cases/special_files/socket", 0), "named");
	CHECK(got(server, "named"));
}

FIXTURE(fits_sockets)
{
	int listener = bound(SOCK_STREAM, "/tmp/twins.stream", 0), log = bound(SOCK_DGRAM, "/tmp/twins.log", 0), pair[2], halved[2], client, server, sender, named, udp, tcp, netlink;
	struct sockaddr_nl at = { AF_NETLINK, 0, 4711 };
	struct address name = { .size = sizeof name.storage };
	struct ucred peer;
	socklen_t size = sizeof peer;

	SYS(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair) | socketpair(AF_UNIX, SOCK_STREAM, 0, halved));
	put(pair[0], "old"), put(halved[0], "read");
	early();
	CHECK(got(pair[1], "old") && got(halved[1], "read"));
	put(pair[0], "one"), put(pair[0], "two"), put(halved[1], "bye");
	SYS(close(halved[1]));
	client = connected(SOCK_STREAM, "/tmp/twins.stream", 0), server = accepted(listener);
	set_option(client, SOL_SOCKET, SO_SNDBUF, 20000);
	sender = connected(SOCK_DGRAM, "/tmp/twins.log", 0), named = bound(SOCK_DGRAM, "/tmp/twins.named", 0);
	udp = bound(SOCK_DGRAM, "127.0.0.1", 0), tcp = bound(SOCK_STREAM, "127.0.0.1", 0);
	SYS(fcntl(udp, F_SETOWN, getpid()));
	put(connected(SOCK_DGRAM, "127.0.0.1", port_of(udp)), "datagram");
	SYS(bind(netlink = SYS(socket(AF_NETLINK, SOCK_DGRAM, NETLINK_ROUTE)), (void *)&at, sizeof at));
	last();
	put(sender, "logged"), put(client, "hello"), put(connected(SOCK_DGRAM, "/tmp/twins.named", 0), "named");
	CHECK(got(pair[1], "one") && got(pair[1], "two") && got(halved[0], "bye") && got(halved[0], "") && got(log, "logged") && got(server, "hello") && got(named, "named"));
	CHECK(!getsockopt(server, SOL_SOCKET, SO_PEERCRED, &peer, &size) && peer.pid == getpid() && peer.uid == 0 && get_option(client, SOL_SOCKET, SO_SNDBUF) == 40000);
	CHECK(!getpeername(client, &name.any, &name.size) && !strcmp(name.un.sun_path, "/tmp/twins.stream") && got(udp, "datagram"));
	CHECK(connected(SOCK_STREAM, "127.0.0.1", port_of(tcp)) >= 0 && get_option(netlink, SOL_SOCKET, SO_TYPE) == SOCK_DGRAM && fcntl(udp, F_GETOWN) == getpid());
}

static int locked(const char *name)
{
	struct flock range = { F_WRLCK };
	int fd = SYS(open(name, O_RDWR)), whole = flock(fd, LOCK_EX | LOCK_NB) != 0;

	SYS(fcntl(fd, F_OFD_GETLK, &range));
	return whole + 2 * (range.l_type != F_UNLCK);
}

FIXTURE(fits_locks)
{
	int stays = file("stays", 1, 0), freed = file("freed", 1, 0), taken = file("taken", 1, 0);

	SYS(flock(stays, LOCK_SH) | lockf(stays, F_LOCK, 10) | flock(freed, LOCK_EX) | lockf(freed, F_LOCK, 10));
	early();
	SYS(flock(freed, LOCK_UN) | lockf(freed, F_ULOCK, 10) | fcntl(taken, F_OFD_SETLK, &(struct flock){ F_RDLCK }));
	map(1, MAP_SHARED, stays, 0);
	last();
	CHECK(locked("stays") == 3 && locked("freed") == 0 && locked("taken") == 2);
}

FIXTURE(fits_tmpfs)
{
	struct inotify_event event[4];
	int watches = SYS(inotify_init()), gone, socket, fresh;
	char link[8] = "";
	struct stat st;

	SYS(mkdir("tmp", 0700) | mount("tmpfs", "tmp", "tmpfs", 0, "") | chdir("tmp") | mkdir("old", 0700) | close(file("old/f", 1, 'o')) | symlink("a", "link"));
	socket = bound(SOCK_DGRAM, "/cases/fits_tmpfs/tmp/old/socket", 0), gone = SYS(inotify_add_watch(watches, "old", IN_ATTRIB));
	early();
	SYS(inotify_rm_watch(watches, gone) | read(watches, event, sizeof event));
	SYS(close(socket) | unlink("old/socket") | unlink("old/f") | rmdir("old") | unlink("link") | symlink("b", "link"));
	SYS(mkdir("new", 0750) | chown("new", 12, 13) | close(file("new/f", 2, 'n')) | mkfifo("/dev/shm/twins.fifo", 0640));
	fresh = SYS(inotify_add_watch(watches, "new", IN_DELETE));
	last();
	CHECK(access("old", F_OK) && readlink("link", link, 7) == 1 && link[0] == 'b' && !stat("new", &st) && st.st_uid == 12 && st.st_gid == 13 && st.st_mode == (S_IFDIR | 0750));
	CHECK(all(map(2, MAP_PRIVATE, SYS(open("new/f", O_RDWR)), 0), 2, 'n') && !stat("/dev/shm/twins.fifo", &st) && S_ISFIFO(st.st_mode) && st.st_uid == 0);
	CHECK(!unlink("new/f") && read(watches, event, sizeof event) > 0 && event->wd == fresh && event->mask == IN_DELETE);
}

/* No mount namespace sees all of the tmpfs. A new owner is not for the file that covers one. */
FIXTURE(fits_covered_tmpfs)
{
	char theirs[64];
	struct stat st;
	int there;

	SYS(mkdir("tmp", 0700) | mount("tmpfs", "tmp", "tmpfs", 0, "") | close(file("cover", 0, 0)) | chdir("tmp"));
	SYS(mkdir("a", 0700) | mkdir("b", 0700) | close(file("f", 0, 0)) | close(file("g", 0, 0)) | mount("", ".", "", MS_PRIVATE, ""));
	sprintf(theirs, "/proc/%d/cwd", CHILD(SYS(unshare(CLONE_NEWNS) | mount("t", "a", "tmpfs", 0, "") | mount("../cover", "f", "", MS_BIND, ""))));
	SYS(mount("t", "b", "tmpfs", 0, "") | mount("../cover", "g", "", MS_BIND, ""));
	early();
	there = SYS(open(theirs, O_PATH));
	SYS(mkdir("a/new", 0700) | mkdirat(there, "b/new", 0700) | chown("f", 12, 13) | fchownat(there, "g", 12, 13, 0) | close(there));
	last();
	there = SYS(open(theirs, O_PATH));
	CHECK(!access("a/new", F_OK) && !faccessat(there, "b/new", F_OK, 0) && access("b/new", F_OK) && faccessat(there, "a/new", F_OK, 0));
	CHECK(!stat("f", &st) && st.st_uid == 12 && !fstatat(there, "g", &st, 0) && st.st_uid == 12 && !stat("../cover", &st) && st.st_uid == 0);
}

static int reads_ahead(aio_context_t ring, int fd)
{
	char c = 0;
	struct iocb request = { .aio_fildes = fd, .aio_buf = (long)&c, .aio_nbytes = 1 }, *list = &request;
	struct io_event event;

	return syscall(SYS_io_submit, ring, 1, &list) == 1 && syscall(SYS_io_getevents, ring, 1, 1, &event, NULL) == 1 && event.res == 1 && c == 'f';
}

FIXTURE(fits_asynchronous_io)
{
	int fd = file("f", 1, 'f');
	aio_context_t ring = 0;

	SYS(syscall(SYS_io_setup, 8, &ring));
	early();
	CHECK(reads_ahead(ring, fd));
	last();
	CHECK(reads_ahead(ring, fd) && reads_ahead(ring, fd));
}

/* The restore of its twin makes both files. */
FIXTURE(fits_times_of_directories)
{
	struct timespec old[] = { { 1000 }, { 1000 } };
	struct stat a, b, c;
	int deleted, server;

	SYS(mkdir("a", 0700) | mkdir("b", 0700));
	deleted = file("a/f", 1, 'o'), server = bound(SOCK_STREAM, "/cases/fits_times_of_directories/b/s", 0);
	SYS(unlink("a/f"));
	SYS(utimensat(AT_FDCWD, "a", old, 0) | utimensat(AT_FDCWD, "b", old, 0) | utimensat(AT_FDCWD, "b/s", old, 0));
	sleep(3); /* the copy sends entries again that have just changed */
	early();
	SYS(close(deleted) | close(server));
	last();
	SYS(stat("a", &a) | stat("b", &b) | stat("b/s", &c));
	CHECK(a.st_mtime == 1000 && b.st_mtime == 1000 && c.st_mtime == 1000);
}

FIXTURE(unfit_many_removals)
{
	char name[32];

	SYS(mkdir("t", 0700)), SYS(mount("t", "t", "tmpfs", 0, NULL));
	for (int i = 0; i < 6000; i++)
		sprintf(name, "t/%d", i), close(file(name, 0, 0));
	early();
	for (int i = 0; i < 6000; i++)
		sprintf(name, "t/%d", i), SYS(unlink(name));
	last();
}

FIXTURE(unfit_small_files)
{
	char name[32];

	early();
	for (int i = 0; i < 100; i++)
		sprintf(name, "/dev/shm/%d", i), close(file(name, 8, 'x'));
	last();
}

/* It gets 8 MiB in a deleted file, and as much in small memfds. */
FIXTURE(more_shared_memory)
{
	char page[PAGE] = "x";

	early();
	file("/dev/shm/deleted", 2048, 'x'), SYS(unlink("/dev/shm/deleted"));
	for (int i = 0; i < 16; i++)
		for (int fd = SYS(memfd_create("m", 0)), n = 0; n < 128; n++)
			SYS(write(fd, page, PAGE));
	last();
}

/* Its disk has room for only one of the two. */
FIXTURE(unfit_full_disk)
{
	int fd = file("old", 18000, 'o');

	early();
	file("new", 0, 0); /* with another inode number, or the copy would take it for the old one */
	SYS(close(fd)), SYS(unlink("old")), sync();
	fd = file("new", 18000, 'n');
	last();
	CHECK(byte_at(fd, 17999 * PAGE) == 'n');
}

/* The new file gets the lowest free inode number, which the twin's socket must not have taken. */
FIXTURE(socket_in_an_image)
{
	close(file("first", 1, 'f'));
	bound(SOCK_STREAM, "/cases/socket_in_an_image/s", 0);
	SYS(unlink("first"));
	early();
	close(file("new", 1, 'n'));
	last();
}

static void send_away(int fd)
{
	int pair[2];
	union { struct cmsghdr header; char room[CMSG_SPACE(sizeof fd)]; } control = { { CMSG_LEN(sizeof fd), SOL_SOCKET, SCM_RIGHTS } };
	struct msghdr message = { .msg_iov = &(struct iovec){ "x", 1 }, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control };

	memcpy(CMSG_DATA(&control.header), &fd, sizeof fd);
	SYS(socketpair(AF_UNIX, SOCK_DGRAM, 0, pair));
	SYS(sendmsg(pair[0], &message, 0)), SYS(close(fd));
}

FIXTURE(unfit_sent_from_a_bind_mount)
{
	int fd = file("/gate/f", 1, 'f');

	SYS(flock(fd, LOCK_SH)), send_away(fd);
	early();
	last();
}

FIXTURE(unfit_fifo_without_readers)
{
	int reader, writer;

	SYS(mkfifo("jobs", 0600));
	reader = SYS(open("jobs", O_RDONLY | O_NONBLOCK)), writer = SYS(open("jobs", O_WRONLY));
	put(writer, "one");
	early();
	CHECK(got(reader, "one") && !close(reader));
	last();
	reader = SYS(open("jobs", O_RDONLY));
	put(writer, "two");
	CHECK(got(reader, "two"));
}

FIXTURE(unfit_renamed_mapped_lock)
{
	int fd = file("m", 1, 'm');

	SYS(flock(fd, LOCK_EX)), map(1, MAP_SHARED, fd, 0), SYS(close(fd));
	early();
	SYS(rename("m", "n"));
	last();
	CHECK(flock(SYS(open("n", O_RDWR)), LOCK_EX | LOCK_NB) == -1);
}

/* One stays bound. */
FIXTURE(fits_sockets_with_an_acl)
{
	static const char acl[] = "\2\0\0\0" "\1\0\6\0\377\377\377\377" "\4\0\0\0\377\377\377\377" "\20\0\6\0\377\377\377\377" "\40\0\0\0\377\377\377\377";
	const char *name = "system.posix_acl_access";
	int closed = bound(SOCK_STREAM, "/cases/fits_sockets_with_an_acl/closed", 0);

	bound(SOCK_STREAM, "/cases/fits_sockets_with_an_acl/open", 0);
	SYS(setxattr("closed", name, acl, sizeof acl - 1, 0) | setxattr("open", name, acl, sizeof acl - 1, 0));
	sleep(3); /* see fits_times_of_directories */
	early();
	SYS(close(closed));
	last();
	CHECK(getxattr("closed", name, NULL, 0) == sizeof acl - 1 && getxattr("open", name, NULL, 0) == sizeof acl - 1);
}

FIXTURE(unfit_sent_connection)
{
	int listener = bound(SOCK_STREAM, "127.0.0.1", 0);

	connected(SOCK_STREAM, "127.0.0.1", port_of(listener));
	send_away(dup(accepted(listener)));
	early();
	last();
}

/* It runs alone, since it changes the network. */
FIXTURE(network_settings)
{
	struct sockaddr_in6 any = { AF_INET6, htons(700) };
	int server;

	put(SYS(open("/proc/sys/net/ipv6/bindv6only", O_WRONLY)), "1");
	CHECK(!system("/tools/ip address add 192.0.2.9/24 dev eth0 valid_lft 3600 preferred_lft 3000 && /tools/ip -6 route add 2001:db8::/64 dev eth0 expires 3600"));
	early();
	set_option(server = SYS(socket(AF_INET6, SOCK_STREAM, 0)), SOL_IPV6, IPV6_V6ONLY, 0);
	SYS(bind(server, (void *)&any, sizeof any)), SYS(listen(server, 1));
	sleep(2);
	last();
	connected(SOCK_STREAM, "127.0.0.1", 700);
	CHECK(get_option(SYS(socket(AF_INET6, SOCK_STREAM, 0)), SOL_IPV6, IPV6_V6ONLY) == 1);
}

FIXTURE(unfit_sysctl)
{
	early();
	put(SYS(open("/proc/sys/net/core/somaxconn", O_WRONLY)), "777");
	last();
	CHECK(!system("grep -qx 777 /proc/sys/net/core/somaxconn"));
}

/* The kernel withdraws a device's files of IPv6 while its MTU is too small. */
FIXTURE(new_sysctl_files)
{
	early();
	CHECK(!system("/tools/ip link set eth0 mtu 1000 && /tools/ip link set eth0 mtu 1400 && echo 9 >/proc/sys/net/ipv6/conf/eth0/hop_limit"));
	CHECK(!system("while ip -6 address | grep -q tentative; do usleep 100000; done"));
	last();
	CHECK(!system("grep -qx 9 /proc/sys/net/ipv6/conf/eth0/hop_limit"));
}

FIXTURE(unfit_closed_loopback)
{
	int listener = bound(SOCK_STREAM, "127.0.0.1", 700);

	put(connected(SOCK_STREAM, "127.0.0.1", 700), "request");
	CHECK(!system("nft 'table inet t { chain in { type filter hook input priority 0; iifname lo drop; }; }'"));
	early();
	last();
	CHECK(got(accepted(listener), "request"));
}

FIXTURE(unaccepted_behind_a_firewall)
{
	bound(SOCK_STREAM, "127.0.0.1", 700);
	put(connected(SOCK_STREAM, "127.0.0.1", 700), "request");
	CHECK(!system("nft 'table inet t { chain in { type filter hook input priority 0; iifname lo tcp dport 700 drop; }; }'"));
	early();
}
