// Less usual arrangements of what the other files make.
#include "program.h"

#include <linux/if_tun.h>
#include <net/if.h>
#include <pthread.h>
#include <sched.h>
#include <sys/epoll.h>
#include <sys/mount.h>
#include <sys/shm.h>
#include <sys/statvfs.h>
#include <sys/timerfd.h>
#include <sys/un.h>

// helper forks a process that calls set_up, and observe when this actor is woken.
static void ask_helper(const long *a) {
	MUST(write(a[0], "", 1));
	SEE(readable(a[0], 5000));
}

static void helper(long (*set_up)(void), void (*observe)(long)) {
	int link[2];
	char byte;
	MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, link));
	if (!spawn()) {
		long made = set_up();
		MUST(write(link[1], "", 1));
		MUST(read(link[1], &byte, 1));
		observe(made);
		MUST(write(link[1], "", 1));
		idle();
	}
	MUST(read(link[0], &byte, 1));
	OWN(ask_helper, link[0]);
}

static long adopt_daemon(void) {
	pid_t *daemon = (void *)MUST(mmap(0, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
	MUST(prctl(PR_SET_CHILD_SUBREAPER, 1));
	pid_t leader = spawn();
	if (!leader) {
		MUST(setsid());
		pid_t pid = spawn();
		if (!pid) idle();
		*daemon = pid;
		_exit(0);
	}
	MUST(waitpid(leader, NULL, 0));
	await_pause(*daemon);
	return *daemon;
}

static void see_daemon(long pid) {
	SEE(who(getsid(pid)));
	SEE(waitpid(pid, NULL, WNOHANG));
}

KIND(adopted_daemon, 0) { helper(adopt_daemon, see_daemon); }

static long give_segment_away(void) {
	if (!has_segment) MUST(unshare(CLONE_NEWIPC | CLONE_NEWUTS));
	MUST(setresuid(1000, 1000, 1000));
	int id = MUST(shmget(IPC_PRIVATE, PAGE, 0600));
	fill((void *)MUST(shmat(id, NULL, 0)), PAGE, serial());
	MUST(shmctl(id, IPC_SET, &(struct shmid_ds){.shm_perm = {.uid = 1001, .gid = 1001, .mode = 0600}}));
	return id;
}

static void see_given_segment(long id) {
	void *p = shmat(id, NULL, 0);
	SEE(p == (void *)-1 ? -1L : digest(p, PAGE));
}

KIND(given_segment, ROOT) { helper(give_segment_away, see_given_segment); }

static void see_zombie_owner(const long *a) {
	siginfo_t info = {0};
	SEE(waitid(P_PID, a[0], &info, WEXITED | WNOHANG));
	SEE(info.si_uid);
}

KIND(zombie_of_a_user, ROOT) {
	siginfo_t info;
	pid_t pid = spawn();
	if (!pid) MUST(setresuid(1002, 1002, 1002)), _exit(200);
	MUST(waitid(P_PID, pid, &info, WEXITED | WNOWAIT));
	OWN(see_zombie_owner, pid);
}

static long ignore_trap(void) { return (long)signal(SIGTRAP, SIG_IGN); }
static void see_trap(long unused) { SEE(signal(SIGTRAP, SIG_DFL) == SIG_IGN); }

KIND(ignored_trap, 0) { helper(ignore_trap, see_trap); }

static long lock_mutex(void) {
	pthread_mutexattr_t attributes;
	int fd = MUST(open(new_name(), O_CREAT | O_RDWR, 0666));
	MUST(ftruncate(fd, PAGE));
	pthread_mutex_t *mutex = (void *)MUST(mmap(0, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
	pthread_mutexattr_init(&attributes);
	pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
	pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
	pthread_mutex_init(mutex, &attributes);
	pthread_mutex_lock(mutex);
	return (long)mutex;
}

static void see_mutex(long mutex) { SEE(pthread_mutex_trylock((void *)mutex)); }

KIND(robust_mutex, 0) { helper(lock_mutex, see_mutex); }

static void see_events(const long *a) {
	struct epoll_event event = {0};
	SEE(epoll_wait(a[0], &event, 1, 0));
	SEE(event.data.u64);
}

KIND(entry_of_a_child, 0) { // a forking server: the set is shared, the file is not
	int fd = MUST(epoll_create1(0)), own[2];
	pid_t pid = spawn();
	if (!pid) {
		MUST(pipe(own));
		put(own[1], 1);
		MUST(epoll_ctl(fd, EPOLL_CTL_ADD, own[0], &(struct epoll_event){EPOLLIN, {.u64 = 7}}));
		idle();
	}
	await_pause(pid);
	OWN(see_events, fd);
}

static void see_poll(const long *a) {
	struct pollfd p = {a[0], POLLIN};
	poll(&p, 1, 0);
	SEE(p.revents);
}

KIND(fifo_without_writer, 0) {
	char *name = new_name();
	MUST(mkfifo(name, 0666));
	SHARED(see_poll, MUST(open(name, O_RDONLY | O_NONBLOCK)));
}

static void see_both_ways(const long *a) {
	SEE(write(a[0], "x", 1));
	see_data(a[0]);
}

KIND(reopened_pipe, 0) {
	char path[64];
	int fd[2];
	MUST(pipe(fd));
	sprintf(path, "/proc/self/fd/%d", fd[0]);
	int both = open(path, O_RDWR | O_NONBLOCK); // not after a change of user
	if (both >= 0) SHARED(see_both_ways, both);
	if (below(2)) close(fd[0]), close(fd[1]);
}

static void see_directory(const long *a) {
	struct stat st;
	SEE(fstat(a[0], &st));
	SEE(access((char *)a[1], F_OK));
}

KIND(deleted_tree, 0) {
	char *top = new_name(), below_top[64];
	sprintf(below_top, "%s/sub", top);
	MUST(mkdir(top, 0777)), MUST(mkdir(below_top, 0777));
	OWN(see_directory, MUST(open(below_top, O_RDONLY | O_DIRECTORY)), (long)top);
	MUST(rmdir(below_top)), MUST(rmdir(top));
}

static void see_period(const long *a) {
	struct itimerspec t;
	uint64_t ticks = 0;
	SEE(read(a[0], &ticks, sizeof ticks));
	MUST(timerfd_gettime(a[0], &t));
	say("  %lu ticks, goes on %d", ticks, t.it_value.tv_sec > 0);
}

KIND(unread_period, 0) {
	int fd = MUST(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK));
	MUST(timerfd_settime(fd, 0, &(struct itimerspec){{7200}, {0, 1}}, NULL));
	readable(fd, -1);
	OWN(see_period, fd);
}

static void see_stream(const long *a) {
	see_data(a[0]);
	SEE(recv(a[0], &(char){0}, 1, MSG_DONTWAIT));
}

KIND(hung_up_stream, 0) {
	int fd[2];
	MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, fd));
	put(fd[0], 10), put(fd[1], 20);
	close(fd[1]);
	OWN(see_stream, fd[0]);
}

union rights {
	struct cmsghdr head;
	char space[CMSG_SPACE(sizeof(int))];
};

static void see_parked(const long *a) {
	union rights r = {0};
	struct msghdr m = {.msg_control = &r, .msg_controllen = sizeof r};
	SEE(recvmsg(a[0], &m, MSG_DONTWAIT));
	SEE(m.msg_controllen);
}

KIND(parked_descriptor, 0) { // as systemd has it
	int fd[2];
	union rights r = {{CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
	MUST(socketpair(AF_UNIX, SOCK_DGRAM, 0, fd));
	int namespace = *(int *)CMSG_DATA(&r.head) = MUST(open("/proc/self/ns/ipc", O_RDONLY));
	MUST(sendmsg(fd[0], &(struct msghdr){.msg_control = &r, .msg_controllen = sizeof r}, 0));
	close(namespace);
	OWN(see_parked, fd[1]);
}

static void see_connect(const long *a) { SEE(connect(socket(AF_UNIX, SOCK_DGRAM, 0), (void *)a[0], sizeof(struct sockaddr_un))); }

KIND(mounted_socket, ROOT) {
	struct sockaddr_un name = {AF_UNIX}, *mounted = calloc(1, sizeof *mounted);
	mounted->sun_family = AF_UNIX;
	strcpy(name.sun_path, new_name()), strcpy(mounted->sun_path, new_name());
	MUST(bind(MUST(socket(AF_UNIX, SOCK_DGRAM, 0)), (void *)&name, sizeof name));
	close(MUST(creat(mounted->sun_path, 0666)));
	MUST(mount(name.sun_path, mounted->sun_path, NULL, MS_BIND, NULL));
	OWN(see_connect, (long)mounted);
}

static void see_mount_flags(const long *a) {
	struct statvfs fs = {0};
	statvfs((char *)a[0], &fs);
	SEE(fs.f_flag);
}

KIND(synchronous_mount, ROOT) {
	char *dir = new_name();
	MUST(mkdir(dir, 0777));
	MUST(mount("generated", dir, "tmpfs", MS_SYNCHRONOUS, NULL));
	SHARED(see_mount_flags, (long)dir);
}

static void see_tunnel(const long *a) {
	struct ifreq r = {0};
	SEE(ioctl(a[0], TUNGETIFF, &r));
	say("  %s, flags %x", r.ifr_name, r.ifr_flags);
}

KIND(tunnel, ROOT) {
	struct ifreq r = {.ifr_flags = IFF_TUN | IFF_NO_PI};
	int fd = MUST(open("/dev/net/tun", O_RDWR | O_NONBLOCK));
	sprintf(r.ifr_name, "tun%d", serial() % 10000);
	MUST(ioctl(fd, TUNSETIFF, &r));
	SHARED(see_tunnel, fd);
}
