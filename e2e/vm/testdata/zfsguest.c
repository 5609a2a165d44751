/* Programs of a guest that have met faults of ZFS. Each takes a file's name. */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <unistd.h>

enum { PAGE = 4096, SIZE = 8 << 20 };

static void create(const char *name) { close(creat(name, 0644)); }

/* Overwrites pages while they are being synced. It prints how many syncs have failed. */
static void overwrite(int fd)
{
	static char data[SIZE];
	int failed = 0;

	for (size_t at = 0; at < SIZE; at += PAGE)
		getrandom(data + at, PAGE, 0);
	if (write(fd, data, SIZE) != SIZE)
		err(1, "write");
	pid_t writer = fork();
	for (long i = 0; !writer; i++)
		pwrite(fd, data + i % 1000 * PAGE, PAGE, random() % (SIZE / PAGE) * PAGE);
	for (int i = 0; i < 20; i++) {
		usleep(200000);
		failed += fsync(fd) != 0;
	}
	kill(writer, SIGKILL);
	printf("%d\n", failed);
}

/* Stores into some pages of a sparse file's second half, once /dev/shm/go exists. */
static void store(int fd)
{
	char *map = ftruncate(fd, SIZE) || fsync(fd) ? MAP_FAILED : mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

	if (map == MAP_FAILED)
		err(1, "map");
	create("/dev/shm/mapped");
	while (access("/dev/shm/go", F_OK))
		usleep(300000);
	for (size_t at = SIZE / 2; at < SIZE; at += 4 * PAGE)
		map[at + 1024] = 'x';
	create("/dev/shm/stored");
	pause();
}

/* Holds a deleted file of 300 MiB that compresses well. */
static void hold(int fd, const char *name)
{
	static char text[1 << 20];

	memset(text, 'x', sizeof text);
	for (int i = 0; i < 300; i++)
		if (write(fd, text, sizeof text) != sizeof text)
			err(1, "write");
	fsync(fd);
	unlink(name);
	create("/dev/shm/deleted");
	pause();
}

/* Sets ZFS_NOUNLINK. */
static void protect(int fd)
{
	uint64_t flags = 1ULL << 37;

	puts(ioctl(fd, _IOW(0x83, 2, uint64_t), &flags) ? strerror(errno) : "set");
}

/* Holds a write lease on a deleted file, and dies if that is broken. */
static void lease(int fd, const char *name)
{
	if (ftruncate(fd, SIZE) || unlink(name) || fcntl(fd, F_SETLEASE, F_WRLCK))
		err(1, "lease");
	create("/dev/shm/leased");
	pause();
}

/* Gives a directory a project of its own, which its files inherit. */
static void project(int fd)
{
	struct fsxattr attributes = {.fsx_xflags = FS_XFLAG_PROJINHERIT, .fsx_projid = getpid()};

	if (ioctl(fd, FS_IOC_FSSETXATTR, &attributes))
		err(1, "project");
}

int main(int argc, char **argv)
{
	int fd = argc == 3 ? open(argv[2], O_RDWR | O_CREAT, 0644) : -1;

	if (fd < 0 && errno == EISDIR)
		fd = open(argv[2], O_RDONLY);
	if (fd < 0)
		err(2, "usage: overwrite|store|hold|lease|project|protect FILE");
	if (!strcmp(argv[1], "overwrite"))
		overwrite(fd);
	else if (!strcmp(argv[1], "store"))
		store(fd);
	else if (!strcmp(argv[1], "hold"))
		hold(fd, argv[2]);
	else if (!strcmp(argv[1], "lease"))
		lease(fd, argv[2]);
	else if (!strcmp(argv[1], "project"))
		project(fd);
	else
		protect(fd);
	return 0;
}
