// The calls that actors block in. The main process prepares them, and ends them.
#include "program.h"

#include <linux/futex.h>
#include <sys/epoll.h>
#include <sys/file.h>

enum { READ, POLL, PPOLL, SELECT, EPOLL, RECEIVE_ALL, RECEIVE_TIMED, WRITE, SEND, FUTEX, SIGNAL_WAIT, SUSPEND, SLEEP, FILE_LOCK, POLLING, KINDS };

#define LARGE (600 * 1024)
#define HOUR (&(struct timespec){3600})

static void nothing(int signal) {}

void prepare_wait(struct wait *w) {
	switch (w->kind = below(KINDS)) {
	case RECEIVE_ALL:
	case RECEIVE_TIMED:
	case SEND:
		MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, w->fd));
		if (w->kind == RECEIVE_ALL) put(w->fd[1], 40);
		if (w->kind == RECEIVE_TIMED) MUST(setsockopt(w->fd[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){3600}, sizeof(struct timeval)));
		break;
	case FILE_LOCK:;
		char *name = new_name();
		for (int i = 0; i < 2; i++) w->fd[i] = MUST(open(name, O_CREAT | O_RDWR, 0666));
		MUST(flock(w->fd[1], LOCK_EX));
		break;
	default:
		MUST(pipe(w->fd));
		if (w->kind == EPOLL) w->id = MUST(epoll_create1(0));
	}
	MUST(sigaction(SIGUSR2, &(struct sigaction){.sa_handler = nothing}, NULL));
}

void block(struct wait *w) {
	char *data = malloc(LARGE);
	int fd = w->fd[0];
	long n;
	sigset_t only, but;
	fd_set set;

	sigemptyset(&only), sigaddset(&only, SIGUSR2);
	sigfillset(&but), sigdelset(&but, SIGUSR2);
	switch (w->kind) {
	case READ: n = read(fd, data, 100); break;
	case POLL: n = poll(&(struct pollfd){fd, POLLIN}, 1, 3600000); break;
	case PPOLL: n = ppoll(&(struct pollfd){fd, POLLIN}, 1, HOUR, &but); break;
	case SELECT:
		FD_ZERO(&set);
		FD_SET(fd, &set);
		n = select(fd + 1, &set, NULL, NULL, &(struct timeval){3600});
		break;
	case EPOLL:
		MUST(epoll_ctl(w->id, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN}));
		n = epoll_wait(w->id, (void *)data, 1, 3600000);
		break;
	case RECEIVE_ALL: n = recv(fd, data, 100, MSG_WAITALL); break;
	case RECEIVE_TIMED: n = recv(fd, data, 100, 0); break;
	case WRITE:
	case SEND:
		fill(data, LARGE, 7);
		n = write(w->fd[1], data, LARGE);
		break;
	case FUTEX: n = syscall(SYS_futex, &w->word, FUTEX_WAIT, 0, HOUR); break;
	case SIGNAL_WAIT: n = sigtimedwait(&only, NULL, HOUR); break;
	case SUSPEND: n = sigsuspend(&but); break;
	case SLEEP:
		sigprocmask(SIG_UNBLOCK, &only, NULL);
		n = nanosleep(HOUR, NULL);
		break;
	case FILE_LOCK: n = flock(fd, LOCK_EX); break;
	default:
		for (n = 0; !*(volatile int *)&w->word;) n |= usleep(1000);
	}
	n < 0 ? say("wait %d: %m", w->kind) : say("wait %d: %ld", w->kind, n);
}

void wake(struct wait *w) {
	static char data[LARGE], expected[LARGE];
	long n = 1, all = 0;

	await_state(w->tid, 'S'); // it may have just been restored, and not be in its call again
	switch (w->kind) {
	case WRITE:
	case SEND:
		while (all < LARGE && n > 0 && readable(w->fd[0], 5000)) all += n = read(w->fd[0], data + all, LARGE - all);
		fill(expected, LARGE, 7);
		if (memcmp(data, expected, LARGE)) say("a blocked write has brought %ld bytes, or wrong ones", all);
		break;
	case FUTEX: syscall(SYS_futex, &w->word, FUTEX_WAKE, 1); break;
	case SIGNAL_WAIT:
	case SUSPEND:
	case SLEEP: syscall(SYS_tgkill, w->pid, w->tid, SIGUSR2); break;
	case FILE_LOCK: flock(w->fd[1], LOCK_UN); break;
	case POLLING: w->word = 1; break;
	default: put(w->fd[1], 60);
	}
}
