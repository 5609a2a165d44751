/* A file system or a namespace belongs to the user namespace of whoever makes it, and no process with threads can enter one. So a child makes it. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

struct call {
	int (*make)(const struct call *);
	int userns, proc, result;
	const char *source, *target, *type, *options;
	unsigned long flags;
};

static int child(void *arg)
{
	struct call *c = arg;

	if ((c->userns >= 0 && setns(c->userns, CLONE_NEWUSER)) || (c->result = c->make(c)) < 0)
		c->result = -errno;
	return 0;
}

/* The child has the namespaces of the calling thread. Returns its result, or a negative error number. */
static int in_child(struct call c)
{
	char stack[32 << 10] __attribute__((aligned(16)));
	sigset_t all, before;
	pid_t pid;

	c.result = -EINTR;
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

static int begin_tmpfs(const struct call *c)
{
	const int cloexec = 1; /* FSOPEN_CLOEXEC */

	/* fsopen needs the right to mount in the caller's mount namespace. */
	return unshare(CLONE_NEWNS) ?: syscall(SYS_fsopen, "tmpfs", cloexec);
}

int vz_fsopen_tmpfs(int userns)
{
	return in_child((struct call){ begin_tmpfs, userns });
}

static int copy_mounts(const struct call *c)
{
	return unshare(CLONE_NEWNS) ?: openat(c->proc, "self/ns/mnt", O_RDONLY | O_CLOEXEC);
}

int vz_copy_mounts(int userns, int proc)
{
	return in_child((struct call){ copy_mounts, userns, proc });
}

static int mount_as_root(const struct call *c)
{
	/* The C library's functions would signal the threads of the parent. */
	return syscall(SYS_setresgid, 0, 0, 0) ?: syscall(SYS_setresuid, 0, 0, 0) ?: mount(c->source, c->target, c->type, c->flags, c->options);
}

int vz_mount(int userns, const char *source, const char *target, const char *type, unsigned long flags, const char *options)
{
	return in_child((struct call){ mount_as_root, userns, .source = source, .target = target, .type = type, .flags = flags, .options = options });
}
