// writer FILE does to a file what the words on its input say, and answers each with a line.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <linux/io_uring.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { PAGE = 4096 };

static const char *path;
static char *map, value = 'a';
static _Alignas(PAGE) char page[PAGE];
static int fd;
static aio_context_t aio;

static void *serve(void *);

static char *next_page(void) { return memset(page, ++value, PAGE); }

static int map_shared(int prot) { return (map = mmap(NULL, PAGE, prot, MAP_SHARED, fd, 0)) == MAP_FAILED ? -1 : 0; }

static int send_away(void)
{
	int pair[2];
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof fd)];
	struct msghdr m = {.msg_iov = &(struct iovec){page, 1}, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control};
	*CMSG_FIRSTHDR(&m) = (struct cmsghdr){CMSG_LEN(sizeof fd), SOL_SOCKET, SCM_RIGHTS};
	memcpy(CMSG_DATA(CMSG_FIRSTHDR(&m)), &fd, sizeof fd);
	return socketpair(AF_UNIX, SOCK_STREAM, 0, pair) ?: sendmsg(pair[0], &m, 0);
}

static int submit(void)
{
	struct iocb *cb = &(struct iocb){.aio_lio_opcode = IOCB_CMD_PWRITE, .aio_fildes = fd, .aio_buf = (long)next_page(), .aio_nbytes = PAGE};
	return syscall(SYS_io_setup, 1, &aio) ?: syscall(SYS_io_submit, aio, 1, &cb);
}

static int splice_in(void)
{
	int p[2];
	return pipe(p) || write(p[1], next_page(), PAGE) < 0 ? -1 : splice(p[0], NULL, fd, &(loff_t){0}, PAGE, 0);
}

static int copy_in(void)
{
	int from = open(".", O_RDWR | O_TMPFILE, 0600);
	return write(from, next_page(), PAGE) < 0 ? -1 : copy_file_range(from, &(loff_t){0}, fd, &(loff_t){0}, PAGE, 0);
}

// From now on the file is reached through an overlay in a mount namespace of its own.
static int overlay(void)
{
	path = "merged/file";
	return unshare(CLONE_NEWNS) ?: mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) ?: mkdir("merged", 0700) ?: mkdir("scratch", 0700) ?:
		mount("overlay", "merged", "overlay", 0, "lowerdir=merged,upperdir=dir,workdir=scratch,index=off,xino=off");
}

static int hand_over(int end)
{
	pthread_t t;
	if (puts("") < 0 || pthread_create(&t, NULL, serve, NULL))
		return -1;
	if (end)
		pthread_exit(NULL);
	return pthread_join(t, NULL);
}

static long act(const char *word)
{
#define ON(name, call) if (!strcmp(word, name)) return call
	ON("open", fd = open(path, O_RDWR));
	ON("direct", fd = open(path, O_WRONLY | O_DIRECT));
	ON("tmpfile", ftruncate(fd = open(".", O_RDWR | O_TMPFILE, 0600), PAGE));
	ON("link", linkat(fd, "", AT_FDCWD, "other", AT_EMPTY_PATH));
	ON("unlink", unlink(path));
	ON("rename", rename("dir", "renamed"));
	ON("close", close(fd));
	ON("map", map_shared(PROT_READ | PROT_WRITE));
	ON("view", map_shared(PROT_READ));
	ON("unprotect", mprotect(map, PAGE, PROT_READ | PROT_WRITE));
	ON("private", (long)mmap(NULL, PAGE, PROT_READ, MAP_PRIVATE, fd, 0));
	ON("store", *map = ++value);
	ON("msync", msync(map, PAGE, MS_SYNC));
	ON("unmap", munmap(map, PAGE));
	ON("send", send_away());
	ON("register", syscall(SYS_io_uring_register, syscall(SYS_io_uring_setup, 1, &(struct io_uring_params){0}), IORING_REGISTER_FILES, &fd, 1));
	ON("submit", submit());
	ON("reap", syscall(SYS_io_getevents, aio, 1, 1, &(struct io_event){0}, NULL));
	ON("splice", splice_in());
	ON("copy", copy_in());
	ON("punch", fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, PAGE));
	ON("ext4-swap", ioctl(fd, 0xc028660f, NULL));
	ON("xfs-swap", ioctl(fd, 0xc0c0586d, NULL));
	ON("backdate", futimens(fd, (struct timespec[2]){0}));
	ON("overlay", overlay());
	ON("detach", umount2("merged", MNT_DETACH));
	ON("enter", (path = "file", chdir("merged") ?: umount2(".", MNT_DETACH)));
	ON("thread", hand_over(0));
	ON("leave", hand_over(1));
	ON("unshare", unshare(CLONE_FILES));
	errx(2, "unknown word %s", word);
}

static void *serve(void *unused)
{
	for (char word[16]; scanf("%15s", word) == 1; puts(""))
		if (act(word) < 0)
			err(1, "%s", word);
	exit(0);
}

int main(int argc, char **argv)
{
	path = argv[1];
	setlinebuf(stdout);
	serve(NULL);
}
