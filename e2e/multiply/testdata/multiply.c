// multiply KIND N makes N objects of a kind, and leaves processes behind that hold them. It returns when all are there.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/msg.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/shm.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#define TRY(call) ({ long r = (long)(call); if (r == -1) { perror(#call); exit(1); } r; })
#define ONCE(call) ({ static long kept = -1; kept == -1 ? kept = TRY(call) : kept; })

// path names the i-th file below a directory, which it makes.
static char *path(const char *dir, int i) {
	static char name[100];
	mkdir(dir, 0755);
	sprintf(name, "%s/%d", dir, i);
	return name;
}

static int file(const char *dir, int i) { return TRY(open(path(dir, i), O_RDWR | O_CREAT, 0644)); }

static char *directory(int i) {
	TRY(mkdir(path("/many", i), 0755));
	return path("/many", i);
}

static void *rest(void *unused) {
	for (;;)
		pause();
}

// child leaves a process with new namespaces behind.
static void child(int namespaces) {
	int ready[2];
	char byte;
	TRY(pipe(ready));
	if (!TRY(fork())) {
		TRY(unshare(namespaces));
		close(1), close(2), close(ready[0]), close(ready[1]);
		rest(0);
	}
	close(ready[1]);
	TRY(read(ready[0], &byte, 1));
	close(ready[0]);
}

static void processes(int i) { child(0); }
static void mount_namespaces(int i) { child(CLONE_NEWNS); }
static void uts_namespaces(int i) { child(CLONE_NEWUTS); }
static void ipc_namespaces(int i) { child(CLONE_NEWIPC); }

static void zombies(int i) {
	if (!TRY(fork()))
		_exit(0);
}

static void start_thread(void *(*run)(void *)) {
	pthread_attr_t attr;
	pthread_t thread;
	pthread_attr_init(&attr);
	pthread_attr_setstacksize(&attr, 64 << 10);
	TRY((errno = pthread_create(&thread, &attr, run, 0)) ? -1 : 0);
}

static void threads(int i) { start_thread(rest); }

// compute begins once there is /go.
static void *compute(void *unused) {
	while (access("/go", F_OK))
		sleep(1);
	for (;;)
		;
}

static void busy_threads(int i) { start_thread(compute); }

// descriptors are those of a server that opens its files and then forks: each of 100 processes has them all.
static void descriptors(int i) {
	if (i % 100 == 0)
		file("/many", 0);
}

static void files(int i) { file("/many", i); }
static void eventfds(int i) { TRY(eventfd(0, 0)); }
static void memfds(int i) { TRY(memfd_create("many", 0)); }
static void timerfds(int i) { TRY(timerfd_settime(TRY(timerfd_create(CLOCK_MONOTONIC, 0)), 0, &(struct itimerspec){.it_value = {86400}}, 0)); }
static void epolls(int i) { TRY(epoll_create1(0)); }
static void tmpfs_files(int i) { close(file("/dev/shm/many", i)); }
static void pipes(int i) { TRY(pipe((int[2]){})); }
static void fifos(int i) { TRY(mkfifo(path("/many", i), 0600)), file("/many", i); }
static void unix_sockets(int i) { TRY(i % 2 ? 0 : socketpair(AF_UNIX, SOCK_STREAM, 0, (int[2]){})); }

static void deleted_files(int i) {
	file("/many", i);
	TRY(unlink(path("/many", i)));
}

static int bound(int type, int address) {
	int fd = TRY(socket(AF_INET, type, 0));
	TRY(bind(fd, (void *)&(struct sockaddr_in){AF_INET, htons(1000), {htonl(INADDR_LOOPBACK + address)}}, sizeof(struct sockaddr_in)));
	return fd;
}

static void udp_sockets(int i) { bound(SOCK_DGRAM, i); }

static void tcp_sockets(int i) {
	struct sockaddr_in to;
	int listener = ONCE(bound(SOCK_STREAM, i));
	if (i % 2)
		return;
	TRY(listen(listener, 1));
	TRY(getsockname(listener, (void *)&to, &(socklen_t){sizeof to}));
	TRY(connect(TRY(socket(AF_INET, SOCK_STREAM, 0)), (void *)&to, sizeof to));
	TRY(accept(listener, 0, 0));
}

static void unread_datagrams(int i) {
	static int pair[2], made;
	if (made++ % 100 == 0)
		TRY(socketpair(AF_UNIX, SOCK_DGRAM, 0, pair));
	TRY(send(pair[0], "x", 1, MSG_DONTWAIT));
}

static void flows(int i) {
	struct sockaddr_in to = {AF_INET, htons(1000), {htonl(INADDR_LOOPBACK + i)}};
	TRY(sendto(ONCE(socket(AF_INET, SOCK_DGRAM, 0)), "", 0, 0, (void *)&to, sizeof to));
}

static void cgroups(int i) { TRY(mkdir(path("/sys/fs/cgroup/many", i), 0755)); }

static void terminals(int i) {
	int master = TRY(posix_openpt(O_RDWR | O_NOCTTY));
	TRY(unlockpt(master));
	TRY(open(ptsname(master), O_RDWR | O_NOCTTY));
}

// Neighbours differ in their protection, so that the kernel does not join them.
static void mappings(int i) { TRY(mmap(0, 4096, i % 2 ? PROT_READ : PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)); }
static void shared_mappings(int i) { *(char *)TRY(mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0)) = 1; }

static void mapped_files(int i) {
	int fd = file("/many", i);
	TRY(mmap(0, 4096, PROT_READ, MAP_SHARED, fd, 0));
	close(fd);
}

static void mounts(int i) {
	ONCE(mkdir("/source", 0755));
	TRY(mount("/source", directory(i), 0, MS_BIND, 0));
}

static void tmpfs_mounts(int i) { TRY(mount("many", directory(i), "tmpfs", 0, 0)); }

static void watches(int i) {
	close(file("/many", i));
	TRY(inotify_add_watch(ONCE(inotify_init()), path("/many", i), IN_DELETE_SELF));
}

// Each epoll set has the same 1,000 descriptors.
static void epoll_entries(int i) {
	static int set, targets[1000], made;
	int *target = &targets[made % 1000];
	if (made++ % 1000 == 0)
		set = TRY(epoll_create1(0));
	if (!*target)
		*target = TRY(eventfd(0, 0));
	TRY(epoll_ctl(set, EPOLL_CTL_ADD, *target, &(struct epoll_event){EPOLLIN}));
}

static void timers(int i) { TRY(timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_NONE}, &(timer_t){0})); }
static void locks(int i) { TRY(fcntl(ONCE(file("/many", i)), F_SETLK, &(struct flock){F_WRLCK, SEEK_SET, 2 * i, 1})); }
static void segments(int i) { TRY(shmget(IPC_PRIVATE, 4096, 0600)); }
static void semaphores(int i) { TRY(semget(IPC_PRIVATE, 1, 0600)); }
static void queues(int i) { TRY(msgget(IPC_PRIVATE, 0600)); }

static void messages(int i) {
	static int queue, made;
	if (made++ % 10000 == 0)
		queue = TRY(msgget(IPC_PRIVATE, 0600));
	TRY(msgsnd(queue, (long[2]){1}, 1, IPC_NOWAIT));
}

static void signals(int i) {
	sigset_t set;
	sigemptyset(&set), sigaddset(&set, SIGRTMIN);
	TRY(sigprocmask(SIG_BLOCK, &set, 0));
	TRY(sigqueue(getpid(), SIGRTMIN, (union sigval){i}));
}

static void filters(int i) {
	ONCE(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0));
	TRY(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){1, &(struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)}));
}

// Counts instructions, in filters of 2,048 that the kernel has to run for each system call to fill its cache.
static void filter_instructions(int i) {
	static struct sock_filter code[2048] = {[0 ... 2046] = BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
	ONCE(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0));
	TRY(i % 2048 ? 0 : prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){2048, code}));
}

// The main thread has none.
static int made;

static void *filtered_thread(void *count) {
	TRY(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0));
	for (long i = 0; i < (long)count; i++)
		filters(i);
	__atomic_store_n(&made, 1, __ATOMIC_SEQ_CST);
	return rest(0);
}

static void thread_filters(int i) {
	pthread_t thread;
	if (i % 250)
		return;
	made = 0;
	TRY((errno = pthread_create(&thread, 0, filtered_thread, (void *)250)) ? -1 : 0);
	while (!__atomic_load_n(&made, __ATOMIC_SEQ_CST))
		usleep(1000);
}

// The following kinds count bytes, which the kernel has once for all their holders.
static gid_t ids[4096];
static char block[1 << 16] __attribute__((aligned(4096)));

static void peer_groups(int i) {
	ONCE(setgroups(500, ids));
	TRY(i % 4000 ? 0 : socketpair(AF_UNIX, SOCK_STREAM, 0, (int[2]){}));
}

static void thread_groups(int i) {
	ONCE(setgroups(4096, ids));
	if (i % sizeof ids == 0)
		threads(i);
}

static void linked_attributes(int i) {
	ONCE(fsetxattr(file("/dev/shm/many", -1), "user.a", block, sizeof block, 0));
	TRY(i % sizeof block ? 0 : link("/dev/shm/many/-1", path("/dev/shm/many", i)));
}

static void deleted_attributes(int i) {
	int fd = ONCE(open("/dev/shm", O_TMPFILE | O_RDWR, 0600));
	ONCE(fsetxattr(fd, "user.a", block, sizeof block, 0));
	TRY(i % sizeof block ? 0 : dup(fd));
}

static void socket_filters(int i) {
	static struct sock_filter code[4096] = {[4095] = BPF_STMT(BPF_RET | BPF_K, -1)};
	struct sockaddr_in to;
	int listener = ONCE(bound(SOCK_STREAM, 0));
	if (i % sizeof code)
		return;
	ONCE(setsockopt(listener, SOL_SOCKET, SO_ATTACH_FILTER, &(struct sock_fprog){4096, code}, sizeof(struct sock_fprog)));
	TRY(listen(listener, 1));
	TRY(getsockname(listener, (void *)&to, &(socklen_t){sizeof to}));
	TRY(connect(TRY(socket(AF_INET, SOCK_STREAM, 0)), (void *)&to, sizeof to));
	TRY(accept(listener, 0, 0));
}

// Pipes of 1 MiB, which are empty. Each process has another user's allowance.
static int large[2];

static void large_pipe(void) {
	TRY(pipe(large));
	TRY(fcntl(large[1], F_SETPIPE_SZ, 1 << 20));
}

static void large_pipes(int i) {
	ONCE(setuid(1000 + i / 32));
	large_pipe();
}

// Counts KiB in such pipes. The pages are the same in all.
static void pipe_kib(int i) {
	if (i % 1024 == 0)
		large_pipes(i / 1024);
	TRY(i % 4 ? 0 : vmsplice(large[1], &(struct iovec){block, 4096}, 1, 0));
}

// pass sends a descriptor, and closes it.
static void pass(int over, int fd) {
	struct {
		struct cmsghdr head;
		int fd;
	} rights = {{CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}, fd};
	TRY(sendmsg(over, &(struct msghdr){0, 0, &(struct iovec){"", 1}, 1, &rights, sizeof rights}, 0));
	close(fd);
}

// Sends the reading ends of such pipes, and nobody receives them.
static int pair[2];

static void flying_pipes(int i) {
	ONCE(setreuid(1000 + i / 32, 0)); // they count for the real user, and belong to root: another's would be refused in flight
	large_pipe();
	ONCE(socketpair(AF_UNIX, SOCK_STREAM, 0, pair));
	pass(pair[0], large[0]);
	close(large[1]);
}

// Each is the first file of a tmpfs, so all have one inode number. /many/N/0 holds the line N, and is open with that access.
static void unread_fifo(int i, int access) {
	char dir[100];
	TRY(mount("none", strcpy(dir, directory(i)), "tmpfs", 0, 0));
	TRY(mkfifo(path(dir, 0), 0600));
	int both = TRY(open(path(dir, 0), O_RDWR));
	dprintf(both, "%d\n", i);
	TRY(open(path(dir, 0), access));
	close(both);
}

static void twin_fifos(int i) { unread_fifo(i, O_RDWR); }
static void readerless_fifos(int i) { unread_fifo(i, O_WRONLY); }

// A socket in flight, in which a pipe is in flight.
static void nested_flight(int i) {
	int outer[2];
	flying_pipes(i);
	TRY(socketpair(AF_UNIX, SOCK_STREAM, 0, outer));
	pass(outer[0], pair[1]);
}

static void fly(int fd) {
	int outer[2];
	TRY(socketpair(AF_UNIX, SOCK_STREAM, 0, outer));
	pass(outer[0], fd);
}

// unread returns a socket with a first message and a second one. Its peer may be closed.
static int unread(int type, const char *first, int closed) {
	int ends[2];
	TRY(socketpair(AF_UNIX, type, 0, ends));
	TRY(write(ends[0], first, strlen(first)));
	TRY(write(ends[0], "second", 6));
	if (closed)
		close(ends[0]);
	return ends[1];
}

static void empty_in_flight(int i) { fly(unread(SOCK_DGRAM, "", 0)); }
static void hung_up_in_flight(int i) { fly(unread(SOCK_STREAM, "first", 1)); }
static void orphan_in_flight(int i) { fly(unread(SOCK_DGRAM, "first", 1)); }
static void empty_before_the_end(int i) { unread(SOCK_SEQPACKET, "", 1); }

// A splice holds the lock of its pipe while it waits.
static void splices(int i) {
	int from[2], to[2];
	TRY(socketpair(AF_UNIX, SOCK_STREAM, 0, from));
	TRY(pipe(to));
	if (!TRY(fork())) {
		close(0), close(1), close(2);
		for (;;)
			splice(from[0], 0, to[1], 0, 1, 0);
	}
}

// These bytes are not shared.
static void cgroup_attributes(int i) {
	if (i % sizeof block == 0)
		cgroups(i), TRY(setxattr(path("/sys/fs/cgroup/many", i), "user.a", block, sizeof block, 0));
}

static void attribute_names(int i) {
	char name[64];
	sprintf(name, "user.%058d", i);
	TRY(i % sizeof name ? 0 : fsetxattr(ONCE(file("/dev/shm/many", 0)), name, "", 0, 0));
}

// Each set has 1,000 entries, whose descriptors have other numbers by now.
static void renumbered_entries(int i) {
	static int set;
	if (i % 1000 == 0)
		set = TRY(epoll_create1(0));
	int fd = TRY(eventfd(0, 0));
	TRY(epoll_ctl(set, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN}));
	TRY(fcntl(fd, F_DUPFD, 100));
	close(fd);
}

static void one_epoll_set(int i) { TRY(epoll_ctl(ONCE(epoll_create1(0)), EPOLL_CTL_ADD, TRY(eventfd(0, 0)), &(struct epoll_event){EPOLLIN})); }

static void tmpfs_attributes(int i) {
	int fd = TRY(open(path("/dev/shm/many", i / 100), O_CREAT | O_RDWR, 0600));
	TRY(fsetxattr(fd, path("user.a", i), "", 0, 0));
	close(fd);
}

// Of these kinds there is one object, and N is its size.
static int size;

// A pipe of the usual size gets so many KiB of numbered words from a socket, whose buffers are larger than a page. When /go is there, a reader
// writes to /read how many KiB were right.
static void spliced_kib(int unused) {
	static unsigned words[1 << 16];
	int from[2], to[2], bytes = size << 10, n = 0;
	for (int i = 0; i < bytes / 4; i++)
		words[i] = i;
	TRY(socketpair(AF_UNIX, SOCK_STREAM, 0, from));
	TRY(pipe(to));
	TRY(write(from[0], words, bytes));
	while (n < bytes)
		n += TRY(splice(from[1], 0, to[1], 0, bytes, SPLICE_F_NONBLOCK));
	if (TRY(fork()))
		return;
	for (int fd = 0; fd < to[0]; fd++)
		close(fd);
	while (access("/go", F_OK))
		usleep(20000);
	bytes = TRY(read(to[0], memset(words, 0, sizeof words), sizeof words));
	for (n = 0; n < bytes / 4 && words[n] == n;)
		n++;
	dprintf(TRY(creat("/read", 0644)), "%d\n", n / 256);
	rest(0);
}

static void groups(int i) { TRY(setgroups(size, calloc(size, sizeof(gid_t)))); }
static void set_size(int i) { TRY(semget(IPC_PRIVATE, size, 0600)); }

// descend enters new directories until their path has so many more bytes.
static void descend(int bytes) {
	for (char name[202]; bytes > 0; bytes -= strlen(name) + 1) {
		sprintf(name, "%0*d", bytes > 201 ? 100 : bytes - 1, 0);
		TRY(mkdir(name, 0755)), TRY(chdir(name));
	}
}

static void path_bytes(int i) { TRY(chdir("/")), descend(size); }
static void tmpfs_path_bytes(int i) { TRY(chdir("/dev/shm")), descend(size + 1), TRY(chdir("/")); }

static void deleted_name_bytes(int i) {
	char name[300];
	sprintf(name, "/%0*d", size, 0);
	TRY(open(name, O_RDWR | O_CREAT, 0644)), TRY(unlink(name));
}

static void deleted_mib(int i) {
	TRY(fallocate(file("/many", i), 0, 0, (off_t)size << 20));
	TRY(unlink(path("/many", i)));
}

static void nested_segment_bytes(int i) { TRY(unshare(CLONE_NEWIPC)), TRY(shmget(IPC_PRIVATE, size, 0600)); }

static void message_bytes(int i) {
	long *message = calloc(1, sizeof(long) + size);
	TRY(write(TRY(open("/proc/sys/kernel/msgmax", O_WRONLY)), "16384", 5));
	*message = 1;
	TRY(msgsnd(TRY(msgget(IPC_PRIVATE, 0600)), message, size, IPC_NOWAIT));
}

// unaccepted_with sends so many bytes over a connection that nobody accepts.
static void unaccepted_with(int bytes) {
	static struct sockaddr_in to;
	static int made;
	static char data[64 << 10];
	if (made++ % 100 == 0) {
		int listener = bound(SOCK_STREAM, made);
		TRY(listen(listener, 128));
		TRY(getsockname(listener, (void *)&to, &(socklen_t){sizeof to}));
	}
	int fd = TRY(socket(AF_INET, SOCK_STREAM, 0));
	TRY(connect(fd, (void *)&to, sizeof to));
	TRY(write(fd, data, bytes));
}

static void unaccepted(int i) { unaccepted_with(0); }

static void unaccepted_kib(int i) {
	if (i % 40 == 0)
		unaccepted_with((size - i < 40 ? size - i : 40) << 10);
}

// CRIU blocks all signals of a thread while it injects a call. The C library would leave out two.
static void blocked_signals(int i) { TRY(syscall(SYS_rt_sigprocmask, SIG_BLOCK, &(long){-1}, 0, sizeof(long))); }

// A kind is spread over processes that hold at most so many each.
#define KIND(name, most) {#name, name, most}
#define ALL (1 << 30)
#define ONE 0

static const struct {
	const char *name;
	void (*make)(int);
	int most;
} kinds[] = {
	KIND(processes, ALL), KIND(mount_namespaces, ALL), KIND(uts_namespaces, ALL), KIND(ipc_namespaces, ALL), KIND(zombies, ALL), KIND(threads, ALL),
	KIND(descriptors, ALL), KIND(files, 10000), KIND(eventfds, 10000), KIND(memfds, 10000), KIND(timerfds, 10000), KIND(epolls, 10000),
	KIND(tmpfs_files, ALL), KIND(pipes, 5000), KIND(fifos, 10000), KIND(unix_sockets, 10000), KIND(deleted_files, 10000), KIND(udp_sockets, 10000), KIND(tcp_sockets, 10000),
	KIND(unread_datagrams, 100000), KIND(terminals, ALL), KIND(mappings, 50000), KIND(shared_mappings, 50000), KIND(mapped_files, 50000), KIND(mounts, ALL),
	KIND(tmpfs_mounts, ALL), KIND(watches, ALL), KIND(epoll_entries, 100000), KIND(timers, ALL), KIND(locks, ALL), KIND(segments, ALL),
	KIND(semaphores, ALL), KIND(queues, ALL), KIND(messages, ALL), KIND(signals, ALL), KIND(filters, 500), KIND(flows, ALL), KIND(cgroups, ALL),
	KIND(thread_filters, ALL), KIND(peer_groups, ALL), KIND(tmpfs_attributes, ALL), KIND(unaccepted, ALL), KIND(unaccepted_kib, ALL), KIND(blocked_signals, 1),
	KIND(groups, ONE), KIND(set_size, ONE), KIND(path_bytes, ONE), KIND(tmpfs_path_bytes, ONE), KIND(deleted_name_bytes, ONE), KIND(deleted_mib, ONE),
	KIND(nested_segment_bytes, ONE), KIND(message_bytes, ONE),
	KIND(thread_groups, ALL), KIND(linked_attributes, ALL),
	KIND(deleted_attributes, ALL), KIND(socket_filters, ALL), KIND(splices, ALL), KIND(cgroup_attributes, ALL), KIND(attribute_names, ALL),
	KIND(renumbered_entries, ALL), KIND(one_epoll_set, 19000), KIND(filter_instructions, 12 * 2048), KIND(large_pipes, 32), KIND(flying_pipes, 32), KIND(spliced_kib, ONE),
	KIND(twin_fifos, ALL), KIND(readerless_fifos, ALL), KIND(nested_flight, ONE), KIND(pipe_kib, 32 * 1024), KIND(busy_threads, ALL),
	KIND(empty_in_flight, ONE), KIND(hung_up_in_flight, ONE), KIND(orphan_in_flight, ONE), KIND(empty_before_the_end, ONE),
};

// hold makes the objects from first to end in a process that stays.
static void hold(void (*make)(int), int first, int end) {
	int done[2];
	char byte;
	TRY(pipe(done));
	if (!TRY(fork())) {
		setsid();
		for (int i = first; i < end; i++)
			make(i);
		for (int i = 1; make == descriptors && i < 100; i++)
			child(0);
		TRY(write(done[1], "", 1));
		close(1), close(2), close(done[0]), close(done[1]);
		rest(0);
	}
	close(done[1]);
	if (read(done[0], &byte, 1) != 1)
		exit(1);
	close(done[0]);
}

int main(int argc, char **argv) {
	struct rlimit files;
	TRY(getrlimit(RLIMIT_NOFILE, &files));
	files.rlim_cur = files.rlim_max;
	TRY(setrlimit(RLIMIT_NOFILE, &files));
	TRY(dup2(TRY(open("/dev/null", O_RDONLY)), 0));
	for (size_t k = 0; argc == 3 && k < sizeof kinds / sizeof *kinds; k++) {
		if (strcmp(argv[1], kinds[k].name))
			continue;
		size = atoi(argv[2]);
		for (int first = 0, n = kinds[k].most == ONE ? 1 : size, most = kinds[k].most ?: 1; first < n; first += most)
			hold(kinds[k].make, first, n - first < most ? n : first + most);
		return 0;
	}
	fputs("usage: multiply KIND N\n", stderr);
	return 2;
}
