/* Files that two hosts use: see twohosts_test.go. */
#include "twins.h"

static int locked(int fd)
{
	CHECK(!lockf(fd, F_TLOCK, 0));
	return fd;
}

static void still_locked(int fd)
{
	pid_t child = SYS(fork());
	int status;

	if (!child)
		_exit(!lockf(fd, F_TEST, 0));
	CHECK(waitpid(child, &status, 0) == child && !status);
}

FIXTURE(shared_lock)
{
	int fd = SYS(open("/gate/file", O_RDWR | O_CREAT, 0600));

	early();
	locked(fd);
	last();
	still_locked(fd);
}

FIXTURE(brief_shared_lock)
{
	int fd = SYS(open("/gate/file", O_RDWR | O_CREAT, 0600));

	early();
	locked(fd);
	tell("changed");
	sleep(2);
	close(fd);
	migration();
}

FIXTURE(shared_directory_lock)
{
	early();
	SYS(flock(SYS(open("/gate", O_RDONLY)), LOCK_EX));
	last();
	CHECK(flock(SYS(open("/gate", O_RDONLY)), LOCK_EX | LOCK_NB));
}

FIXTURE(lock_in_a_second_mount)
{
	int fd;

	early();
	CHECK(!system("mkdir /data /gate/part && mount --bind /gate/part /data"));
	fd = locked(SYS(open("/data/file", O_RDWR | O_CREAT, 0600)));
	last();
	still_locked(fd);
}

static void listen_in(const char *directory)
{
	struct sockaddr_un address = { AF_UNIX, "a b" };
	int listener = SYS(socket(AF_UNIX, SOCK_STREAM, 0));

	early();
	SYS(chdir(directory));
	SYS(bind(listener, (void *)&address, sizeof address));
	SYS(listen(listener, 1));
	last();
	SYS(connect(SYS(socket(AF_UNIX, SOCK_STREAM, 0)), (void *)&address, sizeof address));
}

FIXTURE(shared_socket) { listen_in("/gate"); }

FIXTURE(local_lock_and_socket)
{
	int fd = locked(SYS(open("file", O_RDWR | O_CREAT, 0600)));

	listen_in(".");
	still_locked(fd);
}

FIXTURE(lock_in_the_root)
{
	int fd = locked(SYS(open("file", O_RDWR | O_CREAT, 0600)));

	migration();
	still_locked(fd);
}
