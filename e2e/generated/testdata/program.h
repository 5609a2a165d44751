// A generated program is a tree of actors, which are processes and threads. Each makes some kinds of kernel state, and blocks in a call.
// Later they are woken one by one, and print what they observe. Only one actor runs at a time, so a seed decides the whole output.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define PAGE 4096L
#define COUNT(array) (sizeof(array) / sizeof *(array))
#define ONE_OF(...) ({ long all_[] = {__VA_ARGS__}; all_[below(COUNT(all_))]; })
#define MAYBE(value) (below(2) ? (value) : 0)

// MUST ends the program with an error of the test's own. SEE prints the result of a call, or its error.
#define MUST(call) ({ long r_ = (long)(call); if (r_ == -1) broken(#call); r_; })
#define SEE(call) see(#call, (long)(call))

enum {
	ROOT = 1,   // only for actors that are root
	LEADER = 2, // only for the main thread of a process
	RARE = 4,   // may be refused, so few programs have it
};

struct kind {
	const char *name;
	void (*make)(void);
	int flags;
};

#define KIND(id, flags)                                                                                             \
	static void make_##id(void);                                                                                \
	static struct kind kind_##id __attribute__((used, section("kinds"), aligned(8))) = {#id, make_##id, flags}; \
	static void make_##id(void)

// An observer runs when its actor is woken. Children that are forked later may run a SHARED one too; it must not block.
typedef void observer(const long *a);
#define OWN(f, ...) later(#f, f, false, (long[6]){__VA_ARGS__})
#define SHARED(f, ...) later(#f, f, true, (long[6]){__VA_ARGS__})
void later(const char *name, observer *f, bool shared, const long *args);

unsigned below(unsigned n);
int serial(void);
char *new_name(void); // in the actor's working directory
void broken(const char *what) __attribute__((noreturn));
void say(const char *format, ...) __attribute__((format(printf, 1, 2)));
long see(const char *what, long result);

// Processes and threads have numbers in the order of their creation, since their ids differ between runs.
pid_t spawn(void);
int who(pid_t id);
void await_state(pid_t pid, char state);
void await_pause(pid_t pid); // until it is in idle
void idle(void) __attribute__((noreturn));

// Descriptors that epoll sets may watch.
int pollable(int fd);
int some_pollable(void);

void fill(void *p, size_t size, unsigned seed);
unsigned digest(const void *p, size_t size);
void put(int fd, size_t size); // some bytes
void see_data(int fd);         // all that can be read at once
void see_path(const char *path);
bool readable(int fd, int milliseconds);

// The blocked calls of waits.c.
struct wait {
	int kind, fd[2], id, word;
	pid_t pid, tid;
};
void prepare_wait(struct wait *w);
void block(struct wait *w);
void wake(struct wait *w);

void restless(const char *name) __attribute__((noreturn));

void see_thread(void);
void see_descriptors(void);
void enter_namespaces(void);
extern bool has_segment;
extern bool nested_ipc; // this process has left the container's IPC namespace
