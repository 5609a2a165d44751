// Event descriptors, epoll, timers and signals.
#include "program.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/time.h>
#include <sys/timerfd.h>

static void see_counter(const long *a) {
	uint64_t value = 0;
	SEE(read(a[0], &value, sizeof value));
	SEE(value);
}

KIND(counter, 0) { SHARED(see_counter, pollable(MUST(eventfd(below(3) * below(1000), EFD_NONBLOCK | MAYBE(EFD_SEMAPHORE))))); }

static void see_epoll(const long *a) {
	struct epoll_event event[16];
	for (int round = 0; round < 2; round++) {
		unsigned sum = 0; // their order is not defined
		int n = SEE(epoll_wait(a[0], event, COUNT(event), 0));
		for (int i = 0; i < n; i++) sum += digest(&event[i], sizeof *event);
		SEE(sum);
	}
}

KIND(epoll, 0) {
	int fd = MUST(epoll_create1(MAYBE(EPOLL_CLOEXEC))), own[2];
	struct epoll_event event[16];
	MUST(pipe(own));
	if (below(2)) put(own[1], 1);
	if (!below(3)) close(own[1]);
	pollable(own[0]);
	int edge = MAYBE(EPOLLET);
	for (int n = 1 + below(4); n; n--) {
		struct epoll_event e = {EPOLLIN | MAYBE(EPOLLRDHUP) | ONE_OF(0, EPOLLONESHOT, edge), {.u64 = (uint64_t)serial() << 33}};
		epoll_ctl(fd, EPOLL_CTL_ADD, some_pollable(), &e); // it may be there already
	}
	if (!edge) MUST(epoll_wait(fd, event, COUNT(event), 0));
	SHARED(see_epoll, below(4) ? fd : pollable(fd));
}

// Where other entries are ready too, a reported edge may be reported again: see the known changes in docs/fidelity.md.
KIND(reported_edge, 0) {
	int fd = MUST(epoll_create1(0)), own[2];
	MUST(pipe(own));
	put(own[1], 1);
	MUST(epoll_ctl(fd, EPOLL_CTL_ADD, own[0], &(struct epoll_event){EPOLLIN | EPOLLET}));
	MUST(epoll_wait(fd, &(struct epoll_event){0}, 1, 0));
	OWN(see_epoll, fd);
}

static void see_setting(const struct itimerspec *t) { say("  %ld hours left, every %ld s", t->it_value.tv_sec / 3600, t->it_interval.tv_sec); }

// far_off is half past a full hour.
static struct itimerspec far_off(clockid_t clock, int absolute) {
	struct timespec now = {0};
	if (absolute) MUST(clock_gettime(clock, &now));
	return (struct itimerspec){{MAYBE(77)}, {now.tv_sec + 1800 + 3600 * (1 + below(5))}};
}

static void see_timer_descriptor(const long *a) {
	struct itimerspec t;
	MUST(timerfd_gettime(a[0], &t));
	see_setting(&t);
	see_counter(a);
}

KIND(timer_descriptor, 0) {
	clockid_t clock = ONE_OF(CLOCK_MONOTONIC, CLOCK_REALTIME, CLOCK_BOOTTIME);
	int fd = MUST(timerfd_create(clock, TFD_NONBLOCK)), absolute = MAYBE(TFD_TIMER_ABSTIME);
	struct itimerspec t = far_off(clock, absolute);
	if (below(4)) MUST(timerfd_settime(fd, absolute, &t, NULL));
	if (!below(4)) MUST(timerfd_settime(fd, 0, &(struct itimerspec){{0}, {0, 1}}, NULL)), readable(fd, -1);
	SHARED(see_timer_descriptor, pollable(fd));
}

static void see_timer(const long *a) {
	struct itimerspec t = {0};
	struct timespec begin, now;
	sigset_t set;
	siginfo_t info = {0};
	SEE(syscall(SYS_timer_gettime, a[0], &t));
	see_setting(&t);
	sigemptyset(&set), sigaddset(&set, SIGRTMIN + 8);
	SEE(syscall(SYS_timer_settime, a[0], 0, &(struct itimerspec){{0}, {0, 1000000}}, NULL));
	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &begin);
	do clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now); // some clocks advance only while this thread runs
	while (sigtimedwait(&set, &info, &(struct timespec){0}) < 0 && now.tv_sec - begin.tv_sec < 3);
	say("  signal %d, value %d", info.si_signo, info.si_int);
}

KIND(timer, 0) {
	clockid_t clock = ONE_OF(CLOCK_MONOTONIC, CLOCK_REALTIME, CLOCK_BOOTTIME, CLOCK_PROCESS_CPUTIME_ID, CLOCK_THREAD_CPUTIME_ID);
	struct sigevent event = {{serial()}, SIGRTMIN + 8, ONE_OF(SIGEV_SIGNAL, SIGEV_THREAD_ID), {._tid = gettid()}};
	int id, absolute = MAYBE(TIMER_ABSTIME);
	if (!below(3)) MUST(syscall(SYS_timer_create, clock, &event, &id)), MUST(syscall(SYS_timer_delete, id));
	MUST(syscall(SYS_timer_create, clock, &event, &id));
	struct itimerspec t = far_off(clock, absolute);
	if (below(4)) MUST(syscall(SYS_timer_settime, id, absolute, &t, NULL));
	OWN(see_timer, id);
}

static void see_interval_timer(const long *a) {
	struct itimerval t;
	MUST(getitimer(a[0], &t));
	see_setting(&(struct itimerspec){{t.it_interval.tv_sec}, {t.it_value.tv_sec}});
}

KIND(interval_timer, 0) {
	int which = below(3);
	struct itimerspec t = far_off(0, 0);
	MUST(setitimer(which, &(struct itimerval){{t.it_interval.tv_sec}, {t.it_value.tv_sec}}, NULL));
	OWN(see_interval_timer, which);
}

KIND(pending_signals, 0) {
	for (int n = 1 + below(4); n; n--) {
		int signal = ONE_OF(SIGUSR1, SIGHUP, SIGRTMIN + 1, SIGRTMIN + 2);
		MUST(below(2) ? sigqueue(getpid(), signal, (union sigval){serial()}) : syscall(SYS_tgkill, getpid(), gettid(), signal));
	}
}

static void see_signal_descriptor(const long *a) {
	struct signalfd_siginfo info = {0};
	MUST(syscall(SYS_tgkill, getpid(), gettid(), a[1]));
	SEE(read(a[0], &info, sizeof info));
	SEE(info.ssi_signo);
}

KIND(signal_descriptor, 0) {
	sigset_t set;
	int signal = SIGRTMIN + 3 + below(3);
	sigemptyset(&set), sigaddset(&set, signal);
	SHARED(see_signal_descriptor, MUST(signalfd(-1, &set, SFD_NONBLOCK)), signal);
}

static void handler(int signal) {}

static void see_handler(const long *a) {
	struct sigaction action;
	MUST(sigaction(a[0], NULL, &action));
	say("  handler %d, flags %x, mask %lx", action.sa_handler == handler, action.sa_flags, *(unsigned long *)&action.sa_mask);
}

KIND(signal_handler, 0) {
	int signal = ONE_OF(SIGWINCH, SIGURG, SIGXFSZ, SIGRTMAX);
	struct sigaction action = {.sa_handler = below(3) ? handler : SIG_IGN, .sa_flags = MAYBE(SA_RESTART) | MAYBE(SA_ONSTACK) | MAYBE(SA_RESETHAND)};
	sigaddset(&action.sa_mask, 1 + below(8));
	MUST(sigaction(signal, &action, NULL));
	if (below(2)) MUST(sigaltstack(&(stack_t){malloc(1 << 17), 0, (1 << 16) + below(4) * PAGE}, NULL));
	SHARED(see_handler, signal);
}
