/*
 * CASE(name) { set up; migration(); check; } runs as a process of its own, in an empty directory of the container's root.
 * migration() returns when the container has been migrated, or an attempt was aborted.
 * A FIXTURE is written in the same way, and is run only by a test that names it.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define CASE(name) \
	static void case_##name(void); \
	__attribute__((constructor)) static void register_##name(void) { register_case(#name, case_##name); } \
	static void case_##name(void)
#define FIXTURE CASE

#define CHECK(condition) ((condition) ? (void)0 : failed(__FILE__, __LINE__, #condition))
/* SYS checks a call that returns -1 on failure, and yields its result. */
#define SYS(call) ({ long result = (long)(call); if (result == -1) failed(__FILE__, __LINE__, #call); result; })
/* In what must be refused: a call that fails on a kernel without the feature. No blocker is expected then, and the test's log says so. */
#define NEEDS(call) do { if ((long)(call) == -1) { SYS(creat("absent", 0600)); return; } } while (0)
/* CHILD runs statements in a child, waits for their end, and yields the pid. The child then sleeps. */
#define CHILD(...) ({ \
	int done[2]; \
	SYS(pipe(done)); \
	pid_t child = SYS(fork()); \
	if (!child) { __VA_ARGS__; put(done[1], "."); for (;;) pause(); } \
	CHECK(got(done[0], ".")); \
	close(done[0]), close(done[1]); \
	child; })

void register_case(const char *name, void (*run)(void));
void failed(const char *file, int line, const char *what);
void migration(void);

/* A host is an IPv4 or IPv6 address, or else the path of a unix socket, in which a leading @ makes it abstract. */
struct address {
	union { struct sockaddr any; struct sockaddr_in in; struct sockaddr_in6 in6; struct sockaddr_un un; struct sockaddr_storage storage; };
	socklen_t size;
};
struct address address(const char *host, int port);
int bound(int type, const char *host, int port); /* also listens, unless it is for datagrams */
int connected(int type, const char *host, int port);
int port_of(int fd);
int accepted(int listener);
int get_option(int fd, int level, int name);
void set_option(int fd, int level, int name, int value);
int mptcp_socket(void); /* turns MPTCP on first; -1 if the kernel keeps it from user namespaces */

int events(int fd); /* waits up to 10 s for input */
void put(int fd, const char *text);
int got(int fd, const char *text); /* "" expects the end of the input */
void put_pattern(int fd, long size); /* byte i is i % 251 */
int got_pattern(int fd, long size);
