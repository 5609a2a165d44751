// Waits for longer than a replica's interval, through the C library and by an inlined system call. SIGALRM ends a wait that never would.
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

int main(void) {
	pid_t child = fork();
	alarm(60);
	if (child == 0) {
		long result = SYS_poll;
		__asm__ volatile("syscall; .fill 32, 1, 0x90" : "+a"(result) : "D"(0L), "S"(0L), "d"(4000L) : "rcx", "r11", "memory");
		return result != 0;
	}
	struct epoll_event event;
	int status;
	if (epoll_wait(epoll_create1(0), &event, 1, 4000) != 0)
		return 2;
	return waitpid(child, &status, 0) == child && status == 0 ? 0 : 3;
}
