/* Epoll sets, inotify, temporary files, sockets in odd states, and descriptors that cannot be carried. */
#include "case.h"
#include <dirent.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/netlink.h>
#include <pthread.h>
#include <sched.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <sys/mount.h>
#include <sys/signalfd.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <sys/xattr.h>

static void watch(int set, int op, int fd, int wanted, long data)
{
	SYS(epoll_ctl(set, op, fd, &(struct epoll_event){ wanted, { .u64 = data } }));
}

/* The sum of the data of the pending events. */
static long fired(int set)
{
	struct epoll_event all[16];
	long sum = 0;

	for (int n = SYS(epoll_wait(set, all, 16, 100)); n--;)
		sum += all[n].data.u64;
	return sum;
}

CASE(epoll_one_shot)
{
	int set = SYS(epoll_create1(0)), hung[2], later[2], empty[2], armed[2], signals;
	sigset_t usr1;

	sigemptyset(&usr1), sigaddset(&usr1, SIGUSR1), sigprocmask(SIG_BLOCK, &usr1, NULL);
	signals = SYS(signalfd(-1, &usr1, 0));
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, hung)), SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, later)), SYS(pipe(empty)), SYS(pipe(armed));
	watch(set, EPOLL_CTL_ADD, hung[0], EPOLLIN | EPOLLONESHOT, 1);
	watch(set, EPOLL_CTL_ADD, later[0], EPOLLIN | EPOLLONESHOT, 2);
	watch(set, EPOLL_CTL_ADD, empty[0], EPOLLIN | EPOLLONESHOT | EPOLLET, 4);
	watch(set, EPOLL_CTL_ADD, armed[0], EPOLLIN | EPOLLONESHOT, 8);
	watch(set, EPOLL_CTL_ADD, signals, EPOLLIN, 16);
	close(hung[1]), put(later[1], "x"), put(empty[1], "x");
	CHECK(fired(set) == 7 && got(later[0], "x") && got(empty[0], "x"));
	put(armed[1], "x"), kill(getpid(), SIGUSR1);
	migration();
	close(later[1]), close(empty[1]);
	CHECK(fired(set) == 24 && fired(set) == 16 && got(empty[0], ""));
	watch(set, EPOLL_CTL_MOD, hung[0], EPOLLIN | EPOLLONESHOT, 1);
	CHECK(fired(set) == 17);
}

CASE(epoll_edges)
{
	int quiet = SYS(epoll_create1(0)), pending = SYS(epoll_create1(0)), pair[2], ends[2], event = SYS(eventfd(1, 0));
	int listener = bound(SOCK_STREAM, "127.0.0.1", 0), client = connected(SOCK_STREAM, "127.0.0.1", port_of(listener)), served = accepted(listener);

	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair)), SYS(pipe(ends));
	put(pair[1], "x"), put(ends[1], "x"), put(client, "x"), events(served);
	watch(quiet, EPOLL_CTL_ADD, pair[0], EPOLLIN | EPOLLOUT | EPOLLET, 1);
	watch(quiet, EPOLL_CTL_ADD, ends[0], EPOLLIN | EPOLLET, 2);
	watch(quiet, EPOLL_CTL_ADD, event, EPOLLIN | EPOLLET, 4);
	watch(quiet, EPOLL_CTL_ADD, served, EPOLLIN | EPOLLOUT | EPOLLET, 8);
	watch(pending, EPOLL_CTL_ADD, ends[0], EPOLLIN | EPOLLET, 1);
	CHECK(fired(quiet) == 15);
	migration();
	CHECK(fired(quiet) == 0 && fired(pending) == 1);
	put(pair[1], "x"), put(client, "x");
	CHECK(fired(quiet) == 9);
}

CASE(epoll_of_other_processes)
{
	int set = SYS(epoll_create1(0)), outer = SYS(epoll_create1(0)), pair[2];

	watch(outer, EPOLL_CTL_ADD, set, EPOLLIN, 64);
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair));
	CHILD(watch(set, EPOLL_CTL_ADD, bound(SOCK_DGRAM, "@first", 0), EPOLLIN, 1));
	CHILD(watch(set, EPOLL_CTL_ADD, bound(SOCK_DGRAM, "@second", 0), EPOLLIN, 2); close(outer));
	CHILD(watch(set, EPOLL_CTL_ADD, pair[0], EPOLLIN, 4); close(set));
	close(pair[0]);
	migration();
	CHECK(fired(outer) == 0);
	put(connected(SOCK_DGRAM, "@first", 0), "x"), put(connected(SOCK_DGRAM, "@second", 0), "x"), put(pair[1], "x");
	CHECK(fired(outer) == 64 && fired(set) == 7);
}

CASE(epoll_renumbered)
{
	int set = SYS(epoll_create1(0)), a[2], b[2], moved;

	SYS(pipe(a)), SYS(pipe(b));
	watch(set, EPOLL_CTL_ADD, a[0], EPOLLIN, 1), watch(set, EPOLL_CTL_ADD, b[0], EPOLLIN, 2);
	moved = SYS(dup(a[0])), SYS(dup(b[0])), close(a[0]);
	SYS(dup3(SYS(eventfd(0, 0)), b[0], O_CLOEXEC));
	watch(set, EPOLL_CTL_ADD, b[0], EPOLLIN, 4);
	migration();
	put(a[1], "x"), put(b[1], "x"), SYS(eventfd_write(b[0], 1));
	CHECK(fired(set) == 7 && fcntl(b[0], F_GETFD) == FD_CLOEXEC);
	SYS(dup2(moved, a[0]));
	watch(set, EPOLL_CTL_DEL, a[0], 0, 0);
	CHECK(fired(set) == 6);
}

CASE(watch_numbers_and_flags)
{
	int fd = SYS(inotify_init1(IN_NONBLOCK)), last;
	struct inotify_event e[8];

	SYS(mkdir("once", 0700)), SYS(mkdir("other", 0700));
	SYS(inotify_add_watch(fd, "once", IN_DELETE_SELF | IN_CREATE | IN_ONESHOT));
	last = SYS(inotify_add_watch(fd, "other", IN_DELETE));
	SYS(inotify_rm_watch(fd, last)), SYS(read(fd, e, sizeof e));
	migration();
	CHECK(read(fd, e, sizeof e) == -1 && inotify_add_watch(fd, "other", IN_DELETE) == last + 1);
	SYS(mkdir("once/a", 0700)), SYS(read(fd, e, sizeof e)), SYS(mkdir("once/b", 0700));
	CHECK(read(fd, e, sizeof e) == -1);
}

static char *own_link(int fd)
{
	static char path[32];

	sprintf(path, "/proc/self/fd/%d", fd);
	return path;
}

CASE(temporary_files)
{
	int plain = SYS(open(".", O_TMPFILE | O_WRONLY | O_APPEND, 0640)), reader = SYS(open(own_link(plain), O_RDONLY));
	int mapped = SYS(open("/dev/shm", O_TMPFILE | O_RDWR, 0600)), orphan, flags = fcntl(plain, F_GETFL);
	char *map;
	struct stat st;

	SYS(mkdir("gone", 0700)), orphan = SYS(open("gone", O_TMPFILE | O_RDWR, 0600)), SYS(rmdir("gone"));
	put(plain, "one"), SYS(fchown(plain, 5, 6)), put_pattern(mapped, 100000), put(orphan, "x");
	SYS(fsetxattr(plain, "user.note", "x", 1, 0));
	map = (char *)SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, mapped, 0));
	migration();
	put(plain, "two");
	CHECK(got(reader, "onetwo") && fcntl(plain, F_GETFL) == flags && lseek(mapped, 0, SEEK_CUR) == 100000);
	SYS(linkat(AT_FDCWD, own_link(plain), AT_FDCWD, "plain", AT_SYMLINK_FOLLOW));
	SYS(linkat(AT_FDCWD, own_link(orphan), AT_FDCWD, "orphan", AT_SYMLINK_FOLLOW));
	SYS(linkat(AT_FDCWD, own_link(mapped), AT_FDCWD, "/dev/shm/mapped", AT_SYMLINK_FOLLOW));
	CHECK(!stat("plain", &st) && st.st_mode == (S_IFREG | 0640) && st.st_uid == 5 && st.st_gid == 6 && getxattr("plain", "user.note", NULL, 0) == 1);
	CHECK(got_pattern(SYS(open("/dev/shm/mapped", O_RDONLY)), 100000));
	*map = '!';
	CHECK(got(SYS(open("/dev/shm/mapped", O_RDONLY)), "!"));
}

CASE(path_descriptors)
{
	const char *names[] = { "link", "fifo", "/dev/null", ".", "/proc/self/exe" };
	int types[] = { S_IFLNK, S_IFIFO, S_IFCHR, S_IFDIR, S_IFREG }, fds[5];
	struct stat st;

	SYS(symlink("nowhere", "link")), SYS(mkfifo("fifo", 0600));
	for (int i = 0; i < 5; i++)
		fds[i] = SYS(open(names[i], O_PATH | (i ? 0 : O_NOFOLLOW)));
	migration();
	for (int i = 0; i < 5; i++)
		CHECK(!fstat(fds[i], &st) && (st.st_mode & S_IFMT) == (mode_t)types[i] && fcntl(fds[i], F_GETFL) & O_PATH);
}

CASE(fifo_readers)
{
	struct pollfd p[2] = { { .events = POLLIN }, { .events = POLLIN } };

	SYS(mkfifo("waits", 0600)), SYS(mkfifo("left", 0600));
	p[0].fd = SYS(open("waits", O_RDONLY | O_NONBLOCK)), p[1].fd = SYS(open("left", O_RDONLY | O_NONBLOCK));
	close(SYS(open("left", O_WRONLY)));
	migration();
	CHECK(poll(p, 2, 0) == 1 && p[1].revents == POLLHUP);
}

CASE(files_of_proc)
{
	int own = SYS(open("/proc/thread-self/stat", O_RDONLY)), table = SYS(open("/proc/self/mountinfo", O_RDONLY)), dead, net;
	int device = SYS(open("/sys/class/net/lo/mtu", O_RDONLY));
	pid_t pid = CHILD();
	char buf[4096];

	sprintf(buf, "/proc/%d/stat", pid), dead = SYS(open(buf, O_RDONLY));
	kill(pid, SIGKILL), waitpid(pid, NULL, 0);
	while (SYS(read(table, buf, sizeof buf)))
		;
	net = SYS(open("/proc/self/ns/net", O_RDONLY));
	SYS(open("/proc/self", O_RDONLY)), SYS(chdir("/proc/self/fd"));
	migration();
	CHECK(read(own, buf, sizeof buf) > 0 && atoi(buf) == getpid() && read(dead, buf, 1) == -1 && errno == ESRCH);
	CHECK(got(device, "65536") && !setns(net, CLONE_NEWNET) && !access("0", F_OK));
}

CASE(server_restarted)
{
	int server = bound(SOCK_DGRAM, "/run/restarted", 0), client = connected(SOCK_DGRAM, "/run/restarted", 0), pair[2];
	int hidden = bound(SOCK_DGRAM, "@restarted", 0), other = connected(SOCK_DGRAM, "@restarted", 0);
	struct address peer = { .size = sizeof peer.storage };

	SYS(socketpair(AF_UNIX, SOCK_DGRAM, 0, pair)), put(pair[1], "last");
	close(server), close(hidden), close(pair[1]), unlink("/run/restarted");
	bound(SOCK_DGRAM, "/run/restarted", 0), bound(SOCK_DGRAM, "@restarted", 0);
	migration();
	CHECK(!getpeername(client, &peer.any, &peer.size) && !strcmp(peer.un.sun_path, "/run/restarted") && got(pair[0], "last"));
	CHECK(write(client, "x", 1) == -1 && errno == ECONNREFUSED);
	CHECK(write(other, "x", 1) == -1 && errno == ECONNREFUSED);
	CHECK(write(pair[0], "x", 1) == -1 && errno == ECONNREFUSED);
}

CASE(server_gone)
{
	const char *names[] = { "/run/gone/socket", "/dev/shm/gone" };
	struct stat st;

	SYS(mkdir("/run/gone", 0700)), SYS(chown("/run/gone", 5, 6));
	for (int i = 0; i < 2; i++)
		close(bound(SOCK_STREAM, names[i], 0)), SYS(chown(names[i], 5, 6)), SYS(chmod(names[i], 0660));
	migration();
	for (int i = 0; i < 2; i++)
		CHECK(!stat(names[i], &st) && st.st_mode == (S_IFSOCK | 0660) && st.st_uid == 5 && st.st_gid == 6);
}

CASE(mptcp_is_off)
{
	CHECK(socket(AF_INET, SOCK_STREAM, 262) == -1);
	migration();
	CHECK(socket(AF_INET6, SOCK_STREAM, 262) == -1);
}

#define IPV6_ADDRESS(a) CHECK(!system("/tools/ip addr add " a "/64 dev eth0 nodad; until /tools/ip -6 route show table local | grep -q " a "; do usleep 1000; done"))

CASE(udp6_address_gone)
{
	int fd;

	IPV6_ADDRESS("2001:db8:9::1"), IPV6_ADDRESS("2001:db8:9::2");
	fd = connected(SOCK_DGRAM, "2001:db8:9::1", 9);
	CHECK(system("/tools/ip addr del 2001:db8:9::1/64 dev eth0") == 0);
	migration();
	SYS(getpeername(fd, &(struct sockaddr){ 0 }, &(socklen_t){ 16 }));
}

CASE(sealed_memory)
{
	int fd = SYS(memfd_create("sealed", MFD_ALLOW_SEALING)), seals = F_SEAL_SHRINK | F_SEAL_FUTURE_WRITE;
	char *map;

	put(fd, "text"), map = (char *)SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)), SYS(fcntl(fd, F_ADD_SEALS, seals));
	migration();
	*map = 'n';
	CHECK(fcntl(fd, F_GET_SEALS) == seals && !lseek(fd, 0, SEEK_SET) && got(fd, "next"));
}

CASE(timer_descriptors)
{
	int spent = SYS(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK)), periodic = SYS(timerfd_create(CLOCK_MONOTONIC, 0));
	int later = SYS(timerfd_create(CLOCK_MONOTONIC, 0));
	struct itimerspec deadline = { 0 }, left;
	struct timespec now;
	long ticks;

	SYS(timerfd_settime(spent, TFD_TIMER_ABSTIME, &(struct itimerspec){ .it_value = { 0, 1 } }, NULL));
	CHECK(events(spent) && read(spent, &ticks, 8) == 8);
	SYS(timerfd_settime(periodic, 0, &(struct itimerspec){ { 0, 50000000 }, { 0, 1 } }, NULL));
	clock_gettime(CLOCK_MONOTONIC, &deadline.it_value), deadline.it_value.tv_sec += 1000;
	SYS(timerfd_settime(later, TFD_TIMER_ABSTIME, &deadline, NULL));
	migration();
	CHECK(read(spent, &ticks, 8) == -1 && read(periodic, &ticks, 8) == 8 && ticks > 1 && events(periodic));
	SYS(timerfd_gettime(later, &left)), clock_gettime(CLOCK_MONOTONIC, &now);
	CHECK(now.tv_sec + left.it_value.tv_sec - deadline.it_value.tv_sec + (now.tv_nsec + left.it_value.tv_nsec - deadline.it_value.tv_nsec) / 1e9 >= 0);
}

CASE(owners_and_details)
{
	int ends[2], pair[2], dir = SYS(open(".", O_RDONLY | O_DIRECTORY)), gone = SYS(open("gone", O_RDWR | O_CREAT, 0600));
	int listener = bound(SOCK_STREAM, "127.0.0.1", 0), client = connected(SOCK_STREAM, "127.0.0.1", port_of(listener));
	struct stat st;

	accepted(listener), SYS(unlink("gone")), SYS(futimens(gone, (struct timespec[]){ { 1, 2 }, { 3, 4 } }));
	SYS(pipe(ends)), SYS(fchown(ends[0], 5, 6)), SYS(fchmod(ends[0], 0640));
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair)), SYS(fchown(pair[0], 7, 8)), set_option(pair[0], SOL_SOCKET, SO_REUSEADDR, 1);
	migration();
	CHECK(!fstat(ends[1], &st) && st.st_uid == 5 && st.st_gid == 6 && st.st_mode == (S_IFIFO | 0640));
	CHECK(!fstat(pair[0], &st) && st.st_uid == 7 && st.st_gid == 8 && get_option(pair[0], SOL_SOCKET, SO_REUSEADDR));
	CHECK(!fstat(gone, &st) && st.st_mtim.tv_nsec == 4 && fcntl(dir, F_GETFL) & O_DIRECTORY && !get_option(client, SOL_SOCKET, SO_REUSEPORT));
}

#define COVER(dir) SYS(mount("cover", dir, "tmpfs", 0, NULL))
#define CREATE(path) SYS(open(path, O_RDWR | O_CREAT, 0600))

CASE(deleted_directories)
{
	int dirs[4];
	struct stat st;

	CHECK(!system("mkdir -p a/b/c/d again"));
	dirs[0] = SYS(open("a/b/c/d", O_RDONLY)), dirs[1] = SYS(open("a/b", O_RDONLY)), dirs[2] = SYS(open("again", O_RDONLY)), CREATE("a/b/file");
	CHECK(!system("rm -r a again; mkdir again"));
	dirs[3] = SYS(open("again", O_RDONLY));
	CHECK(!system("rmdir again; mkdir again; : >again/file"));
	migration();
	for (int i = 0; i < 4; i++)
		CHECK(!fstat(dirs[i], &st) && S_ISDIR(st.st_mode) && openat(dirs[i], "file", O_RDWR | O_CREAT, 0600) == -1);
	CHECK(!system("[ \"$(find . | sort | xargs)\" = '. ./again ./again/file' ]"));
}

CASE(unix_errors_and_order)
{
	int listener = bound(SOCK_STREAM, "@reset", 0), client = connected(SOCK_STREAM, "@reset", 0), served = accepted(listener), pair[2], messages[2];
	struct address peer = { .size = sizeof peer.storage };
	char buf[8];

	put(client, "unread"), put(served, "last"), close(served);
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair)), put(pair[0], "unread"), close(pair[1]);
	SYS(socketpair(AF_UNIX, SOCK_DGRAM, 0, messages)), put(messages[0], "a"), SYS(send(messages[0], "", 0, 0)), put(messages[0], "b");
	migration();
	CHECK(got(client, "last") && read(client, buf, 1) == -1 && errno == ECONNRESET && read(pair[0], buf, 1) == -1 && errno == ECONNRESET);
	CHECK(!getpeername(client, &peer.any, &peer.size) && !strcmp(peer.un.sun_path + 1, "reset"));
	CHECK(got(messages[1], "a") && (recv(messages[1], buf, 1, MSG_DONTWAIT) ?: recv(messages[1], buf, 1, MSG_DONTWAIT)) == 1 && *buf == 'b');
}

CASE(raw_and_broadcast)
{
	int raw = SYS(socket(AF_INET, SOCK_RAW, 253)), all = SYS(socket(AF_INET, SOCK_DGRAM, 0)), capture = SYS(socket(AF_PACKET, SOCK_DGRAM, 0));
	struct address from = address("127.0.0.2", 0), to = address("127.0.0.3", 0), everybody = address("127.255.255.255", 9);

	SYS(bind(raw, &from.any, from.size)), SYS(connect(raw, &to.any, to.size));
	set_option(all, SOL_SOCKET, SO_BROADCAST, 1), SYS(connect(all, &everybody.any, everybody.size));
	set_option(capture, SOL_PACKET, PACKET_IGNORE_OUTGOING, 1);
	migration();
	CHECK(!getsockname(raw, &to.any, &to.size) && to.in.sin_addr.s_addr == from.in.sin_addr.s_addr);
	put(raw, "x"), put(all, "x");
	CHECK(get_option(capture, SOL_PACKET, PACKET_IGNORE_OUTGOING));
}

CASE(reopened_pipe)
{
	int ends[2], both;

	SYS(pipe(ends)), both = SYS(open(own_link(ends[0]), O_RDWR)), close(ends[0]), close(ends[1]);
	migration();
	put(both, "x");
	CHECK(got(both, "x"));
}

CASE(mount_flags)
{
	struct statvfs fs;

	SYS(mkdir("sync", 0700)), SYS(mount("t", "sync", "tmpfs", MS_SYNCHRONOUS | MS_NOEXEC, NULL));
	SYS(mkdir("sealed", 0700)), COVER("sealed"), close(CREATE("sealed/file")), SYS(mount(NULL, "sealed", NULL, MS_REMOUNT | MS_RDONLY, NULL));
	migration();
	CHECK(!statvfs("sync", &fs) && (fs.f_flag & (ST_SYNCHRONOUS | ST_NOEXEC | ST_NODEV)) == (ST_SYNCHRONOUS | ST_NOEXEC));
	CHECK(!statvfs("sealed/file", &fs) && fs.f_flag & ST_RDONLY && !statvfs("/sys/firmware", &fs) && fs.f_flag & ST_RDONLY);
}

#define HOLDS(name, ...) static void hold_##name(void) { __VA_ARGS__; } FIXTURE(name) { hold_##name(), migration(); }

static void send_descriptor(int fd)
{
	int pair[2];
	struct { struct cmsghdr h; int fd; } c = { { CMSG_LEN(sizeof fd), SOL_SOCKET, SCM_RIGHTS }, fd };

	SYS(socketpair(AF_UNIX, SOCK_DGRAM, 0, pair));
	SYS(sendmsg(pair[0], &(struct msghdr){ .msg_iov = &(struct iovec){ "x", 1 }, .msg_iovlen = 1, .msg_control = &c, .msg_controllen = sizeof c }, 0));
	close(fd);
}

static void *in_thread(void *call)
{
	((void (*)(void))call)();
	for (;;)
		pause();
	return NULL;
}

static void open_own_stat(void) { SYS(open("/proc/thread-self/stat", O_RDONLY)); }
static void own_signals(void) { SYS(fcntl(bound(SOCK_DGRAM, "127.0.0.1", 0), F_SETOWN_EX, &(struct f_owner_ex){ F_OWNER_TID, gettid() })); }

HOLDS(hidden_file, SYS(mkdir("d", 0700)); CREATE("d/file"); COVER("d"))
HOLDS(hidden_directory, SYS(mkdir("d", 0700)); SYS(chdir("d")); COVER("../d"))
HOLDS(hidden_mapping, SYS(mkdir("d", 0700)); int fd = CREATE("d/file"); SYS(mmap(NULL, 1, PROT_READ, MAP_SHARED, fd, 0)); close(fd); COVER("d"))
HOLDS(hidden_socket, SYS(mkdir("d", 0700)); bound(SOCK_STREAM, "d/socket", 0); COVER("d"))
HOLDS(hidden_watch, SYS(mkdir("d", 0700)); SYS(mkdir("d/e", 0700)); SYS(inotify_add_watch(inotify_init(), "d/e", IN_DELETE)); COVER("d"))
HOLDS(detached_mount, SYS(mkdir("d", 0700)); COVER("d"); CREATE("d/file"); SYS(umount2("d", MNT_DETACH)))
HOLDS(deleted_tree, SYS(mkdir("d", 0700)); SYS(mkdir("d/e", 0700)); CREATE("d/e/file"); CHECK(!system("rm -r d; : >d")))
HOLDS(socket_directory_gone, SYS(mkdir("d", 0700)); bound(SOCK_STREAM, "d/s", 0); CHECK(!system("rm -r d; : >d")))
HOLDS(proc_watch, SYS(inotify_add_watch(inotify_init(), "/proc/self/mounts", IN_MODIFY)))
HOLDS(thread_file, pthread_create(&(pthread_t){ 0 }, NULL, in_thread, open_own_stat); while (fcntl(3, F_GETFD) == -1) usleep(1000))
HOLDS(thread_signals, pthread_create(&(pthread_t){ 0 }, NULL, in_thread, own_signals); while (fcntl(3, F_GETOWN) <= 0) usleep(1000))
HOLDS(descriptor_info, SYS(open("/proc/self/fdinfo/0", O_RDONLY)))
HOLDS(half_read_table, SYS(read(SYS(open("/proc/self/mountinfo", O_RDONLY)), (char[100]){ 0 }, 100)))
HOLDS(socket_path, bound(SOCK_STREAM, "socket", 0); SYS(open("socket", O_PATH)))
HOLDS(empty_namespace, int own = open("/proc/self/ns/net", O_RDONLY); SYS(unshare(CLONE_NEWNET)); open("/proc/self/ns/net", O_RDONLY); SYS(setns(own, 0)))
HOLDS(foreign_socket, int own = open("/proc/self/ns/net", O_RDONLY); SYS(unshare(CLONE_NEWNET)); socket(AF_INET, SOCK_DGRAM, 0); SYS(setns(own, 0)))
HOLDS(directory_notice, SYS(fcntl(SYS(open(".", O_RDONLY)), F_NOTIFY, DN_RENAME)))
HOLDS(async_fifo, SYS(mkfifo("fifo", 0600)); SYS(fcntl(SYS(open("fifo", O_RDWR)), F_SETFL, O_ASYNC)))
HOLDS(mount_context, SYS(syscall(SYS_fsopen, "tmpfs", 0)))
HOLDS(timer_in_flight, send_descriptor(SYS(timerfd_create(CLOCK_MONOTONIC, 0))))
HOLDS(entry_in_flight, int fd = eventfd(0, 0); watch(epoll_create1(0), EPOLL_CTL_ADD, fd, EPOLLIN, 0); send_descriptor(fd))
HOLDS(empty_message, int pair[2]; SYS(socketpair(AF_UNIX, SOCK_DGRAM, 0, pair)); SYS(send(pair[0], "", 0, 0)))
HOLDS(packet_ring, SYS(setsockopt(SYS(socket(AF_PACKET, SOCK_RAW, 0)), SOL_PACKET, PACKET_RX_RING, &(struct tpacket_req){ 4096, 1, 4096, 1 }, sizeof(struct tpacket_req))))
HOLDS(high_netlink_group, int fd = socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE); set_option(fd, SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, 33))
HOLDS(tcp_address_gone, CHECK(!system("ip addr add 192.0.2.9/32 dev eth0")); int l = bound(SOCK_STREAM, "0.0.0.0", 0);
      connected(SOCK_STREAM, "192.0.2.9", port_of(l)); accepted(l); CHECK(!system("ip addr del 192.0.2.9/32 dev eth0")))
HOLDS(udp_route_gone, CHECK(!system("ip route add 2001:db8:7::/64 dev eth0; ip addr add 2001:db8:8::1 dev lo")); connected(SOCK_DGRAM, "2001:db8:7::7", 7);
      CHECK(!system("ip route del 2001:db8:7::/64 dev eth0")))
HOLDS(mptcp_socket, NEEDS(mptcp_socket()))
HOLDS(tcp6_address_gone, IPV6_ADDRESS("2001:db8:6::1"); IPV6_ADDRESS("2001:db8:6::2"); int l = bound(SOCK_STREAM, "::", 0);
      connected(SOCK_STREAM, "2001:db8:6::1", port_of(l)); accepted(l); CHECK(!system("/tools/ip addr del 2001:db8:6::1/64 dev eth0")))

#define OWN_MOUNTS(name, script) HOLDS(name, SYS(unshare(CLONE_NEWNS)); CHECK(!system("set -e; mount --make-rprivate /; " script)))
OWN_MOUNTS(deleted_source, "echo x >a; : >b; mount --bind a b; rm a")
OWN_MOUNTS(linked_source, "echo x >a; ln a other; : >b; mount --bind a b; rm a")
OWN_MOUNTS(deleted_twice, "mkdir a b c; mount --bind a b; mount --bind a c; rmdir a")
OWN_MOUNTS(deleted_nested, "mkdir -p a/d b c; mount --bind a/d b; mount --bind a c; rmdir a/d a")
OWN_MOUNTS(process_mounted, "mkdir m; mount --bind /proc/1 m")
OWN_MOUNTS(namespace_mounted, ": >n; mount --bind /proc/self/ns/uts n")
OWN_MOUNTS(unrelated_peers, "mkdir m a b w; mount -t tmpfs t m; mount --bind m w; mkdir m/a m/b; mount --make-shared m; mount --bind m/a a; mount --bind m/b b; umount m")

CASE(timer_for_a_time_of_day)
{
	struct itimerspec due = { .it_value = { time(NULL) + 3600 } }, left;
	struct timespec now;
	int fd = SYS(timerfd_create(CLOCK_REALTIME, 0));

	SYS(timerfd_settime(fd, TFD_TIMER_ABSTIME, &due, NULL));
	migration();
	SYS(clock_gettime(CLOCK_REALTIME, &now)), SYS(timerfd_gettime(fd, &left));
	CHECK(now.tv_sec - due.it_value.tv_sec + left.it_value.tv_sec + (now.tv_nsec + left.it_value.tv_nsec) / 1e9 < 0.1);
}
