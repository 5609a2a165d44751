/* In these fixtures a process changes after its twin was made from the early dump. See twins_test.go. */
#include "case.h"
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/shm.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>

#define PAGE 4096L
#define RW (PROT_READ | PROT_WRITE)

static inline void tell(const char *word)
{
	char path[64];

	snprintf(path, sizeof path, "/gate/%s.%d", word, getpid());
	SYS(mknod(path, S_IFREG | 0666, 0));
}

/* Returns after the early dump. */
static inline void early(void)
{
	tell("asleep");
	while (access("/gate/open", F_OK))
		usleep(20000);
}

/* The last dump comes during this. */
static inline void last(void)
{
	tell("changed");
	migration();
}

static inline char *map(long pages, int flags, int fd, char fill)
{
	char *at = (char *)SYS(mmap(NULL, pages * PAGE, RW, flags | (fd < 0 ? MAP_ANONYMOUS : 0), fd, 0));

	return fill ? memset(at, fill, pages * PAGE) : at;
}

static inline int all(const char *at, long pages, char value) { return at[0] == value && !memcmp(at, at + 1, pages * PAGE - 1); }

static inline int file(const char *name, long pages, char fill)
{
	int fd = SYS(open(name, O_RDWR | O_CREAT, 0600));
	char page[PAGE];

	memset(page, fill, PAGE);
	while (pages--)
		SYS(write(fd, page, PAGE));
	return fd;
}

static inline void watch(int set, int how, int fd, int data)
{
	SYS(epoll_ctl(set, how, fd, &(struct epoll_event){ EPOLLIN, { .u64 = data } }));
}
