/* Open files, and what is set on files and mounts. */
#include "probe.h"
#include <linux/fs.h>
#include <linux/fscrypt.h>
#include <linux/fsverity.h>
#include <linux/random.h>
#include <sched.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/xattr.h>

enum { FILE_, DIRECTORY, DELETED, FIFO, READ_END, WRITE_END, MEMFD, DEVICE, PTY, EVENT, TIMER, SIGNALS, EPOLL, INOTIFY, PIDFD, UNIX, UDP, TCP, NETLINK, KINDS };

static int make(int kind)
{
	char name[] = "fileXXXXXX";
	int fd = SYS(mkstemp(name)), ends[2];
	sigset_t none = {};

	switch (kind) {
	case FILE_: return fd;
	case DELETED: return SYS(unlink(name)), fd;
	}
	close(fd), SYS(unlink(name));
	switch (kind) {
	case DIRECTORY: return SYS(open(".", O_RDONLY));
	case FIFO: return SYS(mkfifo(name, 0600)), SYS(open(name, O_RDWR));
	case READ_END: case WRITE_END: return SYS(pipe(ends)), ends[kind == WRITE_END];
	case MEMFD: return SYS(memfd_create("m", MFD_ALLOW_SEALING));
	case DEVICE: return SYS(open("/dev/zero", O_RDWR));
	case PTY: return SYS(posix_openpt(O_RDWR | O_NOCTTY));
	case EVENT: return SYS(eventfd(0, 0));
	case TIMER: return SYS(timerfd_create(CLOCK_REALTIME, 0));
	case SIGNALS: return SYS(signalfd(-1, &none, 0));
	case EPOLL: return SYS(epoll_create1(0));
	case INOTIFY: return SYS(inotify_init());
	case PIDFD: return SYS(syscall(SYS_pidfd_open, getpid(), 0));
	case UNIX: return SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, ends)), ends[0];
	case UDP: return bound(SOCK_DGRAM, "127.0.0.1", 0);
	case TCP: return bound(SOCK_STREAM, "127.0.0.1", 0);
	}
	return SYS(socket(AF_NETLINK, SOCK_RAW, 0));
}

/* On each kind of file, what set has changed must read the same after the moves. */
static void stays_on_all(void (*set)(int fd, int kind), long (*get)(int fd))
{
	long fds[KINDS], before[KINDS], changed = 0;

	for (int kind = 0; kind < KINDS; kind++)
		set(fds[kind] = make(kind), kind), before[kind] = get(fds[kind]);
	migration();
	for (int kind = 0; kind < KINDS; kind++)
		if (get(fds[kind]) != before[kind])
			changed = dprintf(1, "kind %d: %#lx became %#lx; ", kind, before[kind], get(fds[kind]));
	CHECK(!changed);
}

static long get_flags(int fd) { return (SYS(fcntl(fd, F_GETFL)) & ~0100000) << 4 | SYS(fcntl(fd, F_GETFD)); } /* without O_LARGEFILE */

static void set_flags(int fd, int kind)
{
	SYS(fcntl(fd, F_SETFD, FD_CLOEXEC)), SYS(fcntl(fd, F_SETFL, O_APPEND | O_NONBLOCK));
	fcntl(fd, F_SETFL, O_APPEND | O_NONBLOCK | O_NOATIME); /* only the owner may */
	if (kind == FILE_ || kind == DELETED || kind == MEMFD)
		fcntl(fd, F_SETFL, O_APPEND | O_NONBLOCK | O_NOATIME | O_DIRECT); /* by the file system */
}

static void set_by_ioctl(int fd, int kind)
{
	SYS(ioctl(fd, FIOCLEX)), SYS(ioctl(fd, FIONBIO, &(int){ 1 }));
	if (kind % 2)
		SYS(ioctl(fd, FIONCLEX));
	if (kind == READ_END || kind == WRITE_END || kind >= UNIX)
		SYS(ioctl(fd, FIOASYNC, &(int){ 1 }));
}

CARRIED(file_flags) { stays_on_all(set_flags, get_flags); }
CARRIED(file_flags_by_ioctl) { stays_on_all(set_by_ioctl, get_flags); }

static long get_owner(int fd)
{
	struct f_owner_ex owner;
	unsigned users[2];

	SYS(fcntl(fd, F_GETOWN_EX, &owner)), SYS(fcntl(fd, 17 /* F_GETOWNER_UIDS */, users));
	return (long)owner.pid << 32 | (owner.pid ? owner.type << 24 | users[0] << 16 | users[1] << 8 : 0) | SYS(fcntl(fd, F_GETSIG));
}

static void set_signal(int fd, int kind) { SYS(fcntl(fd, F_SETSIG, SIGRTMIN + 1)); }

static void set_owner(int fd, int kind)
{
	set_signal(fd, kind), SYS(setresuid(5, 6, 0));
	if (kind != DIRECTORY) /* that looks like F_NOTIFY */
		SYS(fcntl(fd, F_SETOWN_EX, &(struct f_owner_ex){ kind % 3, getpid() }));
	SYS(setresuid(0, 0, 0));
}

CARRIED(file_signals) { stays_on_all(set_signal, get_owner); }
CARRIED(file_owners) { stays_on_all(set_owner, get_owner); }

/* A hash of the kinds and ranges of its locks. */
static long get_locks(int fd)
{
	char line[256], kind[16], mode[16], from[24], to[24];
	long sum = 0;

	sprintf(line, "/proc/self/fdinfo/%d", fd);
	FILE *f = fopen(line, "r");
	while (fgets(line, sizeof line, f))
		if (sscanf(line, "lock: %*s %s %*s %s %*s %*s %s %s", kind, mode, from, to) == 4)
			sum += *kind * *mode * (1 + atol(from) + 3 * atol(to));
	return fclose(f), sum;
}

static void set_locks(int fd, int kind)
{
	if (kind != FILE_ && kind != DIRECTORY && kind != DELETED && kind != MEMFD && kind != FIFO)
		return;
	SYS(flock(fd, kind % 2 ? LOCK_SH : LOCK_EX)), SYS(fcntl(fd, F_OFD_SETLK, &(struct flock){ F_RDLCK, SEEK_SET, 5, 10 }));
	SYS(fcntl(fd, F_SETLK, &(struct flock){ kind == DIRECTORY ? F_RDLCK : F_WRLCK, SEEK_SET, 100, 0 }));
}

CARRIED(file_locks) { stays_on_all(set_locks, get_locks); }

static long get_pipe_size(int fd) { return fcntl(fd, F_GETPIPE_SZ); }
static void set_pipe_size(int fd, int kind) { fcntl(fd, F_SETPIPE_SZ, kind == FIFO ? 4096 : 1 << 18); }

CARRIED(pipe_sizes) { stays_on_all(set_pipe_size, get_pipe_size); }

CARRIED(open_flags)
{
	const int flags[] = { O_RDWR | O_SYNC, O_WRONLY | O_DSYNC, O_RDONLY | O_NOFOLLOW, O_ACCMODE };
	int fds[4], before[4];

	for (int i = 0; i < 4; i++)
		fds[i] = SYS(open("file", flags[i] | O_CREAT, 0600)), before[i] = get_flags(fds[i]), SYS(lseek(fds[i], 1L << 33 | i, SEEK_SET));
	int same = SYS(fcntl(fds[0], F_DUPFD_CLOEXEC, 100));
	migration();
	for (int i = 0; i < 4; i++)
		CHECK(get_flags(fds[i]) == before[i] && lseek(fds[i], 1, SEEK_CUR) == (1L << 33 | i) + 1);
	CHECK(lseek(same, 0, SEEK_CUR) == (1L << 33) + 1 && fcntl(same, F_GETFD) == FD_CLOEXEC);
}

CARRIED(memfd_details)
{
	enum { NOEXEC_SEAL = 8 };
	int fd = make(MEMFD), plain = SYS(memfd_create("plain", 0)), no_exec = memfd_create("no exec", NOEXEC_SEAL);
	struct stat st;

	put(fd, "x"), SYS(fchmod(fd, 0640)), SYS(fchown(fd, 5, 6));
	SYS(fcntl(fd, F_ADD_SEALS, F_SEAL_WRITE | F_SEAL_GROW | F_SEAL_SEAL));
	STAYS(fcntl(fd, F_GET_SEALS) << 16 | fcntl(plain, F_GET_SEALS) << 8 | (fcntl(no_exec, F_GET_SEALS) & 0xff));
	CHECK(!fstat(fd, &st) && st.st_mode == (S_IFREG | 0640) && st.st_uid == 5 && st.st_gid == 6);
	CHECK(no_exec < 0 || (!fstat(no_exec, &st) && !(st.st_mode & 0111)));
}

CARRIED(memfd_attributes)
{
	int fd = make(MEMFD);

	IF_PRESENT(fsetxattr(fd, "user.note", "text", 4, 0));
	STAYS(fgetxattr(fd, "user.note", NULL, 0));
}

CARRIED(counters)
{
	int event = make(EVENT), timer = make(TIMER), signals = make(SIGNALS), watches = make(INOTIFY);
	struct signalfd_siginfo info;
	eventfd_t n;
	sigset_t set;

	sigemptyset(&set), sigaddset(&set, SIGRTMAX), SYS(sigprocmask(SIG_BLOCK, &set, NULL)), SYS(signalfd(signals, &set, 0)), raise(SIGRTMAX);
	SYS(eventfd_write(event, 1L << 40 | 5)), SYS(ioctl(timer, _IOW('T', 0, long), &(long){ 9 })), SYS(ioctl(watches, _IOW('I', 0, int), 70));
	migration();
	CHECK(events(event) && !eventfd_read(event, &n) && n == (1L << 40 | 5));
	CHECK(events(timer) && !eventfd_read(timer, &n) && n == 9);
	CHECK(events(signals) && read(signals, &info, sizeof info) > 0 && (int)info.ssi_signo == SIGRTMAX);
	CHECK(inotify_add_watch(watches, ".", IN_DELETE_SELF) == 70);
}

CARRIED(shut_sockets)
{
	int udp = connected(SOCK_DGRAM, "127.0.0.1", 9), pair[2], messages[2];

	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair)), SYS(socketpair(AF_UNIX, SOCK_DGRAM, 0, messages));
	SYS(shutdown(udp, SHUT_WR)), SYS(shutdown(pair[0], SHUT_WR)), SYS(shutdown(messages[0], SHUT_RD));
	migration();
	FAILS(EPIPE, write(udp, "x", 1)), FAILS(EPIPE, write(pair[0], "x", 1)), FAILS(EPIPE, write(messages[1], "x", 1));
	put(pair[1], "x"), CHECK(got(pair[0], "x") && got(pair[1], ""));
}

CARRIED(changed_tree)
{
	char text[8] = "";
	struct stat st;
	int fd = SYS(open("old", O_RDWR | O_CREAT, 0600)), copy = SYS(open("copy", O_RDWR | O_CREAT, 0600));

	put_pattern(fd, 3 * 4096), SYS(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 4096, 4096)), SYS(ftruncate(fd, 9000));
	CHECK(copy_file_range(fd, &(loff_t){ 0 }, copy, &(loff_t){ 0 }, 100, 0) == 100);
	SYS(mkdir("d", 0700)), SYS(rename("old", "d/new")), SYS(link("d/new", "link")), SYS(symlink("d/new", "symlink")), SYS(mknod("fifo", S_IFIFO | 0600, 0));
	SYS(fchown(fd, 5, 6)), SYS(fchmod(fd, 02750)), SYS(fsetxattr(fd, "user.a", "1", 1, 0)), SYS(fsetxattr(fd, "user.b", "2", 1, 0)), SYS(fremovexattr(fd, "user.a"));
	SYS(futimens(fd, (struct timespec[]){ { 1, 2 }, { 3, 4 } }));
	migration();
	CHECK(!stat("symlink", &st) && st.st_nlink == 2 && st.st_size == 9000 && st.st_uid == 5 && st.st_gid == 6 && st.st_mode == (S_IFREG | 02750) && st.st_mtim.tv_nsec == 4);
	CHECK(flistxattr(fd, text, 8) == 7 && !strcmp(text, "user.b") && pread(fd, text, 1, 4100) == 1 && !*text);
	CHECK(got_pattern(copy, 100) && access("old", F_OK) && !stat("fifo", &st) && S_ISFIFO(st.st_mode));
}

static char *mount_options(const char *point)
{
	char line[512], *found = NULL;
	FILE *f = fopen("/proc/self/mountinfo", "r");

	while (fgets(line, sizeof line, f))
		if (strstr(line, point))
			found = strdup(strstr(line, point));
	return fclose(f), CHECK(found), found;
}

CARRIED(newer_mounts)
{
	struct mount_attr attributes = { MOUNT_ATTR_NOSYMFOLLOW | MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOATIME, MOUNT_ATTR__ATIME, MS_UNBINDABLE };
	int context = SYS(fsopen("tmpfs", 0)), tree;

	SYS(mkdir("made", 0700)), SYS(mkdir("cloned", 0700));
	SYS(fsconfig(context, FSCONFIG_SET_STRING, "size", "1m", 0)), SYS(fsconfig(context, FSCONFIG_SET_STRING, "nr_inodes", "77", 0));
	SYS(fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0));
	tree = SYS(fsmount(context, 0, MOUNT_ATTR_NODIRATIME | MOUNT_ATTR_STRICTATIME));
	SYS(move_mount(tree, "", AT_FDCWD, "made", MOVE_MOUNT_F_EMPTY_PATH)), close(tree), close(context);
	tree = SYS(open_tree(AT_FDCWD, "made", OPEN_TREE_CLONE));
	SYS(move_mount(tree, "", AT_FDCWD, "cloned", MOVE_MOUNT_F_EMPTY_PATH)), close(tree);
	SYS(mount_setattr(AT_FDCWD, "cloned", 0, &attributes, sizeof attributes));
	char *made = mount_options("/made "), *cloned = mount_options("/cloned ");
	migration();
	if (strcmp(made, mount_options("/made ")) || strcmp(cloned, mount_options("/cloned ")))
		dprintf(1, "%s%s%s%s", made, mount_options("/made "), cloned, mount_options("/cloned ")), CHECK(!"the same options");
}

CARRIED(file_system_options)
{
	const char *types[] = { "tmpfs", "proc", "devpts" }, *points[] = { "options/tmpfs ", "options/proc ", "options/devpts " };
	const char *options[] = { "huge=within_size,inode64", "hidepid=2,gid=5,subset=pid", "mode=0611,ptmxmode=0642,max=7,uid=3" }, *before[3];

	for (int i = 0; i < 3; i++)
		SYS(mkdir(types[i], 0700)), SYS(mount("none", types[i], types[i], 0, options[i])), before[i] = mount_options(points[i]);
	migration();
	for (int i = 0; i < 3; i++)
		CHECK(!strcmp(before[i], mount_options(points[i])));
}

REFUSED(pivoted_root, "mount", "another root directory")
{
	SYS(mkdir("root", 0700));
	CHILD(SYS(unshare(CLONE_NEWNS)); SYS(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL)); SYS(mount("new", "root", "tmpfs", 0, NULL));
	      SYS(mkdir("root/old", 0700)); SYS(syscall(SYS_pivot_root, "root", "root/old")));
}

REFUSED(detached_tree, "mount", "not mounted in the container") { SYS(open_tree(AT_FDCWD, ".", OPEN_TREE_CLONE)); }

REFUSED(other_file_system, "mount", "ramfs") { SYS(mkdir("ram", 0700)), SYS(mount("none", "ram", "ramfs", 0, NULL)); }

REFUSED(half_read_directory, "directory", "has read a part")
{
	for (int i = 0; i < 9; i++)
		close(make(FILE_));
	SYS(syscall(SYS_getdents64, make(DIRECTORY), (long[16]){ 0 }, 128));
}

REFUSED(delegation, "lock", "delegation")
{
	struct { unsigned flags; short type, unused; } wanted = { 0, F_RDLCK };

	close(SYS(creat("file", 0600)));
	NEEDS(fcntl(SYS(open("file", O_RDONLY)), 1040 /* F_SETDELEG */, &wanted));
}

/* The requests below lack their argument, or undo what was never done, so they could do nothing even if they were let through. */

DENIED(file_system_of_the_host)
{
	int fd = make(FILE_);

	FAILS(EPERM, ioctl(fd, FITHAW, 0)), FAILS(EPERM, ioctl(fd, FITRIM, NULL)), FAILS(EPERM, ioctl(fd, FS_IOC_SETFSLABEL, NULL));
	FAILS(EPERM, ioctl(fd, _IOR('X', 125, int), NULL)); /* a shutdown */
	FAILS(EPERM, ioctl(fd, _IOWR('f', 15, char[40]), NULL)); /* EXT4_IOC_MOVE_EXT */
	close(fd);
}

DENIED(hidden_from_copies)
{
	int fd = make(DEVICE); /* the kernel's own answer would be ENOTTY */

	FAILS(EOPNOTSUPP, ioctl(fd, FS_IOC_SET_ENCRYPTION_POLICY, NULL)), FAILS(EOPNOTSUPP, ioctl(fd, FS_IOC_ENABLE_VERITY, NULL));
	FAILS(EOPNOTSUPP, ioctl(fd, _IO(0xf5, 1))); /* F2FS_IOC_START_ATOMIC_WRITE */
	close(fd);
}

DENIED(entropy)
{
	int fd = SYS(open("/dev/urandom", O_RDWR));

	FAILS(EPERM, ioctl(fd, RNDADDTOENTCNT, NULL)), FAILS(EPERM, ioctl(fd, RNDADDENTROPY, NULL));
	close(fd);
}

DENIED(other_devices)
{
	FAILS(EPERM, mknod("block", S_IFBLK | 0600, 1)), FAILS(EPERM, mknod("character", S_IFCHR | 0600, 1));
	CHECK(!system("[ \"$(find /dev -type b -o -type c | grep -v ^/dev/pts/ | sort | xargs)\" = "
		      "'/dev/full /dev/null /dev/random /dev/tty /dev/urandom /dev/zero' ]"));
}
