/* A file system belongs to the user namespace of whoever calls fsopen, and no process with threads can enter one. So a child calls it. */
#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

struct call {
	int userns, result;
};

static int child(void *arg)
{
	const int cloexec = 1; /* FSOPEN_CLOEXEC */
	struct call *c = arg;

	/* fsopen needs the right to mount in the caller's mount namespace. */
	if (setns(c->userns, CLONE_NEWUSER) || unshare(CLONE_NEWNS) || (c->result = syscall(SYS_fsopen, "tmpfs", cloexec)) < 0)
		c->result = -errno;
	return 0;
}

/* Returns a descriptor, or a negative error number. */
int vz_fsopen_tmpfs(int userns)
{
	char stack[32 << 10] __attribute__((aligned(16)));
	struct call c = { userns, -EINTR };
	sigset_t all, before;
	pid_t pid;

	sigfillset(&all); /* the child must not run Go's handlers */
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pid = clone(child, stack + sizeof(stack), CLONE_VM | CLONE_VFORK | CLONE_FILES, &c);
	if (pid < 0)
		c.result = -errno;
	else
		waitpid(pid, NULL, __WALL);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return c.result;
}
