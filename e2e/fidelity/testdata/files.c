#include "case.h"
#include <mqueue.h>
#include <semaphore.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/mount.h>
#include <sys/sem.h>
#include <sys/xattr.h>

static int create(const char *name) { return SYS(open(name, O_RDWR | O_CREAT, 0644)); }

static void own_tmpfs(void)
{
	SYS(mkdir("tmpfs", 0755));
	SYS(mount("none", "tmpfs", "tmpfs", 0, NULL));
	SYS(chdir("tmpfs"));
}

CASE(locks_on_mapped_file)
{
	struct flock want[] = { { F_WRLCK, SEEK_SET, 10, 5 }, { F_RDLCK, SEEK_SET, 100, 0 }, { F_WRLCK, SEEK_SET, 50, 1 } };
	int fd = create("file");

	put_pattern(fd, 4096);
	SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
	SYS(flock(fd, LOCK_EX));
	for (int i = 0; i < 3; i++)
		SYS(fcntl(fd, i < 2 ? F_SETLK : F_OFD_SETLK, &want[i]));
	migration();
	fd = create("file");
	CHECK(flock(fd, LOCK_SH | LOCK_NB) == -1);
	for (int i = 0; i < 3; i++) {
		struct flock l = { F_WRLCK, SEEK_SET, want[i].l_start, 1 };

		SYS(fcntl(fd, F_OFD_GETLK, &l));
		CHECK(l.l_type == want[i].l_type && l.l_len == want[i].l_len && l.l_pid == (i < 2 ? getpid() : -1));
	}
}

CASE(lock_shared_with_mapping)
{
	int fd = create("file"), ready[2];

	put(fd, "ab"), SYS(flock(fd, LOCK_SH)), SYS(pipe(ready));
	if (!SYS(fork())) {
		close(fd), fd = create("file"), SYS(flock(fd, LOCK_SH));
		SYS(mmap(NULL, 2, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)), close(fd), put(ready[1], ".");
		for (;;)
			pause();
	}
	CHECK(got(ready[0], "."));
	migration();
	SYS(flock(fd, LOCK_UN));
	CHECK(flock(fd, LOCK_EX | LOCK_NB) == -1);
}

/* Neither the process that took a lock nor the file's other mappings tell whose it is. */
CASE(locks_of_one_process)
{
	int fd = create("file"), mapped = create("file");

	put(fd, "ab"), SYS(flock(fd, LOCK_SH)), SYS(flock(mapped, LOCK_SH));
	SYS(mmap(NULL, 2, PROT_READ, MAP_SHARED, fd, 0));
	void *holder = (void *)SYS(mmap(NULL, 2, PROT_READ, MAP_SHARED, mapped, 0));
	close(mapped), mapped = create("file");
	SYS(mmap(NULL, 2, PROT_READ, MAP_SHARED, mapped, 0)), close(mapped);
	migration();
	SYS(flock(fd, LOCK_UN));
	CHECK(flock(fd, LOCK_EX | LOCK_NB) == -1);
	munmap(holder, 2), SYS(flock(fd, LOCK_EX | LOCK_NB));
}

CASE(lock_held_by_mapping)
{
	int fd = create("file");

	put(fd, "ab"), SYS(flock(fd, LOCK_EX));
	char *text = (char *)SYS(mmap(NULL, 2, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
	close(fd), text[0] = 'x';
	migration();
	fd = create("file"), text[1] = 'y';
	CHECK(flock(fd, LOCK_SH | LOCK_NB) == -1 && got(fd, "xy"));
	munmap(text, 2), SYS(flock(fd, LOCK_EX | LOCK_NB));
}

FIXTURE(gated_mapped_lock)
{
	while (access("/gate/open", F_OK))
		usleep(20000);
	int fd = create("file");

	put(fd, "ab"), SYS(flock(fd, LOCK_EX)), SYS(mmap(NULL, 2, PROT_READ, MAP_SHARED, fd, 0)), close(fd);
	migration();
	CHECK(flock(create("file"), LOCK_SH | LOCK_NB) == -1);
}

FIXTURE(gated_dnotify)
{
	int fd = SYS(open(".", O_RDONLY));

	while (access("/gate/open", F_OK))
		usleep(20000);
	SYS(fcntl(fd, F_NOTIFY, DN_RENAME));
	migration();
}

CASE(watched_symlink)
{
	int fd = SYS(inotify_init1(IN_NONBLOCK));
	struct inotify_event event;

	SYS(symlink("nowhere", "link"));
	int watch = SYS(inotify_add_watch(fd, "link", IN_ATTRIB | IN_DONT_FOLLOW));
	migration();
	CHECK(read(fd, &event, sizeof event) == -1 && errno == EAGAIN);
	SYS(lchown("link", 1, 1));
	CHECK(read(fd, &event, sizeof event) == sizeof event && event.wd == watch);
}

CASE(lock_waiter)
{
	struct flock all = { F_WRLCK };
	int fd = create("file"), status;
	pid_t holder = CHILD(SYS(fcntl(fd, F_SETLK, &all))), waiter = fork();

	if (!waiter)
		_exit(fcntl(fd, F_SETLKW, &all));
	migration();
	CHECK(waitpid(waiter, &status, WNOHANG) == 0);
	kill(holder, SIGKILL);
	CHECK(waitpid(waiter, &status, 0) == waiter && status == 0);
}

CASE(read_lease)
{
	int fd = SYS(open("file", O_RDONLY | O_CREAT, 0644));

	SYS(fcntl(fd, F_SETLEASE, F_RDLCK));
	migration();
	CHECK(fcntl(fd, F_GETLEASE) == F_RDLCK);
}

static void unlinked(long size)
{
	int fd = create("file");

	put_pattern(fd, size), unlink("file");
	migration();
	lseek(fd, 0, SEEK_SET);
	CHECK(got_pattern(fd, size) && access("file", F_OK) == -1);
}

CASE(unlinked) { unlinked(3 << 20); }
FIXTURE(unlinked_large) { unlinked(300 << 20); }

/* A child writes through the lost name during the migration. */
static void relinked(void)
{
	int fd = create("old");
	struct stat st;

	mkdir("dir", 0755), SYS(link("old", "dir/new")), unlink("old");
	pid_t writer = fork();
	for (long i = 0; !writer; usleep(2000))
		SYS(write(fd, &(char){ i++ % 251 }, 1));
	migration();
	kill(writer, SIGKILL), wait(NULL);
	SYS(fstat(fd, &st));
	CHECK(st.st_nlink == 1 && got_pattern(create("dir/new"), st.st_size));
	CHECK(system("test \"$(ls)\" = dir") == 0);
}

CASE(relinked) { relinked(); }
CASE(relinked_in_tmpfs) { own_tmpfs(), relinked(); }

CASE(named_semaphore)
{
	sem_t *own = sem_open("/named", O_CREAT, 0600, 0);

	CHECK(own != SEM_FAILED);
	migration();
	CHILD(sem_close(own), SYS(sem_post(sem_open("/named", 0))));
	SYS(sem_trywait(own));
	CHECK(system("ls /dev/shm | grep -q remap") != 0);
}

static void attributes(void)
{
	/* user::rwx user:7:r-- group::--- mask::r-- other::--- */
	static const int acl[] = { 2, 0x70001, -1, 0x40002, 7, 4, -1, 0x40010, -1, 0x20, -1 };
	const struct timespec times[] = { { 1000, 1 }, { 2000, 2 } };
	const char *names[] = { "dir", "dir/large", "dir/link" };
	char value[sizeof acl];
	struct stat st;

	mkdir("dir", 0755), put_pattern(create("dir/large"), 1 << 20), SYS(symlink("large", "dir/link"));
	SYS(setxattr("dir", "system.posix_acl_default", acl, sizeof acl, 0));
	SYS(setxattr("dir/large", "system.posix_acl_access", acl, sizeof acl, 0));
	int user = setxattr("dir/large", "user.note", "\xff", 1, 0) == 0; /* since Linux 6.6 */
	for (int i = 0; i < 3; i++)
		SYS(utimensat(AT_FDCWD, names[i], times, AT_SYMLINK_NOFOLLOW));
	int watch = SYS(inotify_init1(IN_NONBLOCK));
	SYS(inotify_add_watch(watch, "dir", IN_ATTRIB | IN_MODIFY | IN_CREATE));
	migration();
	for (int i = 0; i < 3; i++)
		CHECK(lstat(names[i], &st) == 0 && st.st_mtim.tv_sec == 2000 && st.st_mtim.tv_nsec == 2);
	CHECK(getxattr("dir", "system.posix_acl_default", value, sizeof value) > 0 && !memcmp(value, acl, sizeof acl));
	CHECK(getxattr("dir/large", "system.posix_acl_access", value, sizeof value) > 0 && !memcmp(value, acl, sizeof acl));
	CHECK(!user || getxattr("dir/large", "user.note", value, sizeof value) == 1);
	CHECK(read(watch, value, sizeof value) == -1 && errno == EAGAIN);
	create("dir/new"), CHECK(events(watch));
}

CASE(tmpfs_attributes) { own_tmpfs(), attributes(); }
CASE(shm_attributes) { SYS(chdir("/dev/shm")), attributes(); }

CASE(message_queue)
{
	mqd_t q = SYS(mq_open("/closed", O_CREAT | O_RDWR, 0640, &(struct mq_attr){ .mq_maxmsg = 3, .mq_msgsize = 8 }));
	unsigned priority;
	char text[8];
	struct stat st;

	mq_send(q, "b", 1, 1), mq_send(q, "c", 1, 1), mq_send(q, "a", 1, 9);
	SYS(fchown(q, 5, 6)), mq_close(q);
	migration();
	q = SYS(mq_open("/closed", O_RDWR | O_NONBLOCK));
	CHECK(fstat(q, &st) == 0 && st.st_uid == 5 && st.st_gid == 6 && (st.st_mode & 0777) == 0640);
	CHECK(mq_send(q, "full", 4, 0) == -1);
	for (int i = 0; i < 3; i++)
		CHECK(mq_receive(q, text, sizeof text, &priority) == 1 && *text == 'a' + i && priority == (i ? 1 : 9));
}

CASE(sem_undo)
{
	int set = SYS(semget(IPC_PRIVATE, 3, 0600)), other = SYS(semget(IPC_PRIVATE, 1, 0600));
	struct sembuf ops[] = { { 0, 5, 0 }, { 0, -5, SEM_UNDO }, { 2, 3, SEM_UNDO }, { 2, 1, 0 } };
	pid_t holder = CHILD(SYS(semop(set, ops, 4)), SYS(semop(other, ops, 2)));

	migration();
	CHECK(semctl(set, 0, GETVAL) == 0 && semctl(set, 2, GETVAL) == 4);
	kill(holder, SIGKILL), wait(NULL);
	CHECK(semctl(set, 0, GETVAL) == 5 && semctl(set, 2, GETVAL) == 1 && semctl(other, 0, GETVAL) == 5);
}

CASE(sem_initialized)
{
	int used = SYS(semget(IPC_PRIVATE, 1, 0600)), unused = SYS(semget(IPC_PRIVATE, 1, 0600));
	struct semid_ds status;

	SYS(semop(used, &(struct sembuf){ 0, 32767, 0 }, 1));
	migration();
	CHECK(semctl(used, 0, IPC_STAT, &status) == 0 && status.sem_otime && semctl(used, 0, GETVAL) == 32767);
	CHECK(semctl(unused, 0, IPC_STAT, &status) == 0 && !status.sem_otime);
}

CASE(eventfd_semaphore)
{
	int fd = SYS(eventfd(2, EFD_SEMAPHORE | EFD_NONBLOCK)), epoll = SYS(epoll_create1(0));
	int detectable = system("grep -qs eventfd-semaphore /proc/$PPID/fdinfo/*") == 0; /* not in older kernels */
	struct epoll_event event = { EPOLLIN };
	eventfd_t value;

	SYS(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event));
	migration();
	CHECK(epoll_wait(epoll, &event, 1, 0) == 1);
	for (int i = 0; i < 3 && detectable; i++)
		CHECK(eventfd_read(fd, &value) == (i < 2 ? 0 : -1) && value == 1);
}

CASE(next_pid)
{
	CHECK(system("echo 20000 >/proc/sys/kernel/ns_last_pid") == 0);
	migration();
	for (int i = 0; CHILD() <= 20000; usleep(100000))
		CHECK(++i < 100);
}

FIXTURE(write_lease)
{
	SYS(fcntl(create("file"), F_SETLEASE, F_WRLCK));
	migration();
}

FIXTURE(inotify_unread)
{
	SYS(inotify_add_watch(inotify_init(), ".", IN_CREATE)), create("file");
	migration();
}

FIXTURE(watches_in_tmpfs)
{
	int fd = SYS(inotify_init()), last = 0;
	struct inotify_event event;
	char name[16];

	mkdir("own", 0700), SYS(mount("none", "own", "tmpfs", 0, NULL));
	for (int i = 0; i < 32; i++) {
		sprintf(name, "own/%d", i), close(create(name));
		last = SYS(inotify_add_watch(fd, name, IN_ATTRIB));
	}
	migration();
	SYS(chmod(name, 0400));
	CHECK(events(fd) && read(fd, &event, sizeof event) == sizeof event && event.wd == last);
}

FIXTURE(message_queue_open)
{
	SYS(mq_open("/open", O_CREAT | O_RDWR, 0600, NULL));
	migration();
}

FIXTURE(lock_without_descriptor)
{
	int fd = create("file");

	SYS(flock(fd, LOCK_EX)), SYS(mmap(NULL, 1, PROT_READ, MAP_PRIVATE, fd, 0)), close(fd);
	migration();
}

FIXTURE(packet_pipe)
{
	SYS(pipe2((int[2]){}, O_DIRECT));
	migration();
}

FIXTURE(sqlite)
{
	int fd = create("db");

	put(fd, "SQLite format 3"), SYS(ftruncate(fd, 4096));
	migration();
}

FIXTURE(unlinked_beyond_ram)
{
	SYS(fallocate(create("file"), 0, 0, 600 << 20)), unlink("file");
	migration();
}
