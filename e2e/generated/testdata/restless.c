// Programs that never rest. Each takes one step again and again, and says so if one goes otherwise than when nobody looks at the container.
#include "program.h"

#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/file.h>
#include <sys/mount.h>

#define MIB (1 << 20)

static double now(void) {
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec + t.tv_nsec / 1e9;
}

// A descriptor is used for a while, and closed. What that releases is asked for again a little later: longer than a read of /proc takes.
static void reuse_soon(int fd) {
	usleep(300);
	close(fd);
	for (double end = now() + 20e-6; now() < end;) {}
}

// Locks are taken again at once: those of flock, and those of an open file on a range.
static void lock(void) {
	static int all[64];
	for (unsigned i = 0; i < COUNT(all); i++) {
		char path[32];
		sprintf(path, "/g/lock%u", i);
		if (all[i]) close(all[i]);
		all[i] = MUST(open(path, O_RDWR | O_CREAT, 0644));
		if (i % 2 ? flock(all[i], LOCK_EX | LOCK_NB) : fcntl(all[i], F_OFD_SETLK, &(struct flock){F_WRLCK})) say("a closed file is still locked: %m");
	}
	usleep(500);
}

static void program(void) {
	reuse_soon(MUST(open("/g/program", O_WRONLY | O_CREAT, 0755)));
	execl("/g/program", "program", NULL);
	if (errno != ENOEXEC) say("a closed program cannot be run: %m");
}

static void port(void) {
	int fd = MUST(socket(AF_INET, SOCK_DGRAM, 0));
	if (bind(fd, (void *)&(struct sockaddr_in){AF_INET, htons(7)}, sizeof(struct sockaddr_in))) say("a closed socket has its port: %m");
	reuse_soon(fd);
}

static void events(void) {
	static int set;
	int ends[2];
	struct epoll_event event = {EPOLLOUT};
	if (!set) set = MUST(epoll_create1(0));
	MUST(pipe(ends));
	MUST(epoll_ctl(set, EPOLL_CTL_ADD, ends[1], &event));
	reuse_soon(ends[1]);
	if (epoll_wait(set, &event, 1, 0)) say("a closed pipe has events");
	close(ends[0]);
}

static void space(void) {
	static char data[6 * MIB];
	if (!mkdir("/g/cache", 0755)) MUST(mount("tmpfs", "/g/cache", "tmpfs", 0, "size=8m"));
	int fd = MUST(creat("/g/cache/file", 0644));
	if (write(fd, memset(data, 1, sizeof data), sizeof data) != sizeof data) say("an empty tmpfs is full");
	close(fd), usleep(100000), MUST(unlink("/g/cache/file"));
}

// Its timeout is longer than the time between two freezes.
static void timeout(void) {
	static int ends[2];
	if (!*ends) {
		MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, ends));
		MUST(setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){2, 500000}, sizeof(struct timeval)));
	}
	double began = now();
	if (read(ends[0], &(char){0}, 1) != -1 || errno != EAGAIN) say("a read that times out: %m");
	if (now() - began < 2.49) say("a timeout of 2.5 s took %.2f s", now() - began);
}

// Its peer reads late, and says so first.
static void linger(void) {
	static char data[MIB];
	static volatile int *reading;
	static int listener;
	struct sockaddr_in at = {AF_INET, htons(9), {htonl(INADDR_LOOPBACK)}};
	if (!listener) {
		reading = (void *)MUST(mmap(0, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
		listener = MUST(socket(AF_INET, SOCK_STREAM, 0));
		MUST(bind(listener, (void *)&at, sizeof at));
		MUST(listen(listener, 1));
	}
	*reading = 0;
	if (!MUST(fork())) {
		int fd = MUST(accept(listener, NULL, NULL));
		sleep(2), *reading = 1;
		while (read(fd, data, sizeof data) > 0) {}
		_exit(0);
	}
	int fd = MUST(socket(AF_INET, SOCK_STREAM, 0));
	MUST(connect(fd, (void *)&at, sizeof at));
	MUST(setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){1, 600}, sizeof(struct linger)));
	while (send(fd, data, sizeof data, MSG_DONTWAIT) > 0) {}
	close(MUST(creat("/g/closing", 0644)));
	close(fd);
	if (!*reading) say("close has not waited for the peer");
	wait(NULL);
	close(MUST(creat("/g/closed", 0644)));
	while (!access("/g/closed", F_OK)) usleep(10000); // the test removes it
}

// restless adds a byte to /g/NAME.steps about ten times a second, and at most once for each step.
void restless(const char *name) {
	static const struct {
		const char *name;
		void (*step)(void);
	} all[] = {{"lock", lock}, {"program", program}, {"port", port}, {"events", events}, {"space", space}, {"timeout", timeout}, {"linger", linger}};
	char path[64];
	unsigned i = 0;
	while (strcmp(all[i].name, name))
		if (++i == COUNT(all)) errno = ENOENT, broken(name);
	sprintf(path, "/g/%s.steps", name);
	int steps = MUST(creat(path, 0644));
	for (double last = 0;;) {
		all[i].step();
		if (now() - last > 0.1) MUST(write(steps, ".", 1)), last = now();
	}
}
