/* Timers that expire while the container stands still. */
#include "case.h"
#include <pthread.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <ucontext.h>

extern char read_call[];
static volatile int restarted;
static int silent[2];

/* The instruction leaves its own end in rcx, so a handler can tell a call that is about to be repeated from one that is about to begin. */
static void note_restart(int signal, siginfo_t *info, void *context)
{
	greg_t *regs = ((ucontext_t *)context)->uc_mcontext.gregs;

	restarted |= regs[REG_RIP] == (greg_t)read_call && regs[REG_RCX] == (greg_t)read_call + 2;
}

static void *read_for_ever(void *unused)
{
	sigset_t none;
	char byte;

	sigemptyset(&none);
	pthread_sigmask(SIG_SETMASK, &none, NULL);
	for (long result = -EINTR; result == -EINTR;)
		asm volatile("xor %%ecx, %%ecx; read_call: syscall" : "=a"(result) : "a"(SYS_read), "D"(silent[0]), "S"(&byte), "d"(1) : "rcx", "r11", "memory");
	CHECK(!"read ends with EINTR");
	return unused;
}

/* Without SA_RESTART a handler ends the call, which is how programs put a time limit on it. */
FIXTURE(alarm_ends_call)
{
	struct itimerval often = { { 0, 5000 }, { 0, 5000 } };
	pthread_t reader;
	sigset_t alarm;

	SYS(pipe(silent));
	SYS(sigaction(SIGALRM, &(struct sigaction){ .sa_sigaction = note_restart, .sa_flags = SA_SIGINFO }, NULL));
	sigemptyset(&alarm), sigaddset(&alarm, SIGALRM), sigprocmask(SIG_BLOCK, &alarm, NULL);
	CHECK(!pthread_create(&reader, NULL, read_for_ever, NULL));
	SYS(setitimer(ITIMER_REAL, &often, NULL));
	migration();
	CHECK(!restarted);
}

enum { TIMERS = 250, APART = 2000000 };
static timer_t timers[TIMERS];
static volatile int fired[TIMERS];

/* Each timer keeps its place in a round of half a second. */
static void wind(int i)
{
	struct timespec now;
	const long round = TIMERS * (long)APART;

	SYS(clock_gettime(CLOCK_MONOTONIC, &now));
	SYS(timer_settime(timers[i], 0, &(struct itimerspec){ .it_value = { 0, round - (now.tv_nsec + i * (long)APART) % round } }, NULL));
}

static void wind_again(int signal, siginfo_t *info, void *context)
{
	fired[info->si_value.sival_int]++;
	wind(info->si_value.sival_int);
}

/* One of the timers expires at any moment of a dump. If its signal is lost, nothing sets it again. */
FIXTURE(timers_expire_in_dump)
{
	SYS(sigaction(SIGRTMIN, &(struct sigaction){ .sa_sigaction = wind_again, .sa_flags = SA_SIGINFO | SA_RESTART }, NULL));
	for (int i = 0; i < TIMERS; i++) {
		SYS(timer_create(CLOCK_MONOTONIC, &(struct sigevent){ .sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGRTMIN, .sigev_value.sival_int = i }, &timers[i]));
		wind(i);
	}
	migration();
	time_t end = time(NULL) + 20;
	for (int i = 0; i < TIMERS; i++)
		fired[i] = 0;
	for (int i = 0; i < TIMERS; i++)
		for (; !fired[i]; usleep(1000))
			CHECK(time(NULL) < end);
}
