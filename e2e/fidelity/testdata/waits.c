/* A blocked call neither fails with EINTR nor returns early. */
#include "case.h"
#include <pthread.h>
#include <semaphore.h>
#include <sys/epoll.h>
#include <sys/personality.h>
#include <sys/sem.h>
#include <sys/syscall.h>
#include <time.h>

#define HOUR (&(struct timespec){ 3600, 0 })
#define BLOCKS(...) do { \
	pid_t child = SYS(fork()); \
	if (!child) { __VA_ARGS__; CHECK(!"it returned"); } \
	migration(); \
	CHECK(waitpid(child, NULL, WNOHANG) == 0); } while (0)

CASE(nanosleep) { BLOCKS(syscall(SYS_nanosleep, HOUR, NULL)); }
CASE(clock_nanosleep) { BLOCKS(clock_nanosleep(CLOCK_MONOTONIC, 0, HOUR, HOUR)); }
CASE(sleep) { BLOCKS(sleep(3600)); }
CASE(poll_forever) { BLOCKS(poll(NULL, 0, -1)); }
CASE(poll_timeout) { BLOCKS(poll(NULL, 0, 3600000)); }
CASE(ppoll) { BLOCKS(ppoll(NULL, 0, HOUR, NULL)); }
CASE(select_sticky) { BLOCKS(personality(STICKY_TIMEOUTS), select(0, NULL, NULL, NULL, &(struct timeval){ 3600 })); }
CASE(epoll_wait) { BLOCKS(epoll_wait(epoll_create1(0), &(struct epoll_event){}, 1, 3600000)); }
CASE(epoll_pwait) { BLOCKS(epoll_pwait(epoll_create1(0), &(struct epoll_event){}, 1, -1, &(sigset_t){})); }
CASE(futex) { BLOCKS(syscall(SYS_futex, &(int){ 0 }, 0, 0, HOUR)); }
CASE(sem_timedwait) { BLOCKS(sem_t s; sem_init(&s, 0, 0); sem_timedwait(&s, &(struct timespec){ time(NULL) + 3600 })); }
CASE(sigtimedwait) { BLOCKS(sigtimedwait(&(sigset_t){}, NULL, HOUR)); }
CASE(semop) { BLOCKS(semop(semget(IPC_PRIVATE, 1, 0600), &(struct sembuf){ 0, -1, 0 }, 1)); }

CASE(socket_timeout)
{
	int fd = bound(SOCK_DGRAM, "127.0.0.1", 0);

	SYS(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){ 3600 }, sizeof(struct timeval)));
	BLOCKS(recv(fd, &(char){ 0 }, 1, 0));
}

/* After SIGSTOP and SIGCONT the registers no longer say which call it is. */
CASE(restarted_before)
{
	pid_t children[2];

	for (int i = 0; i < 2; i++)
		if (!(children[i] = SYS(fork())))
			i ? poll(NULL, 0, -1) : nanosleep(HOUR, NULL), CHECK(!"it returned");
	usleep(200000);
	for (int i = 0; i < 2; i++)
		kill(children[i], SIGSTOP), waitpid(children[i], NULL, WUNTRACED), kill(children[i], SIGCONT);
	migration();
	CHECK(waitpid(-1, NULL, WNOHANG) == 0);
}

static long milliseconds(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static void *wait_repeatedly(void *kind)
{
	for (int epoll = SYS(epoll_create1(0));;) {
		long begin = milliseconds();

		SYS(kind ? usleep(900000) : epoll_wait(epoll, &(struct epoll_event){}, 1, 900));
		CHECK(milliseconds() - begin >= 900);
	}
}

CASE(never_early)
{
	for (long i = 0; i < 4; i++, usleep(100000))
		CHECK(!pthread_create(&(pthread_t){ 0 }, NULL, wait_repeatedly, (void *)(i % 2)));
	migration();
	sleep(1);
}

/* The timeout that the call has afterwards is what was left of it, on whichever CPU it began. */
CASE(time_left)
{
	pid_t children[4];
	cpu_set_t allowed, one;
	int n = 0;

	SYS(sched_getaffinity(0, sizeof allowed, &allowed));
	for (int cpu = 0; cpu < CPU_SETSIZE && n < 4; cpu++) {
		CPU_ZERO(&one);
		CPU_SET(cpu, &one);
		if (CPU_ISSET(cpu, &allowed) && !(children[n++] = SYS(fork())))
			SYS(sched_setaffinity(0, sizeof one, &one)), _exit(poll(NULL, 0, 3600000));
	}
	sleep(2);
	migration();
	while (n--) {
		char path[64];
		long timeout = 0;

		sprintf(path, "/proc/%d/syscall", children[n]);
		CHECK(fscanf(fopen(path, "r"), "%*d %*x %*x %lx", &timeout) == 1);
		CHECK(timeout < 3599000 && timeout > 3000000);
	}
}
