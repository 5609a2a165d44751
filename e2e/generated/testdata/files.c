// Files, pipes, locks and watches.
#include "program.h"

#include <dirent.h>
#include <pthread.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/xattr.h>

static int new_file(const char *name, int flags, size_t size) {
	int fd = MUST(open(name, O_CREAT | O_RDWR | flags, 0666));
	put(fd, size);
	return fd;
}

static void see_file(const long *a) {
	char data[256];
	struct stat st;
	long n = SEE(read(a[0], data, sizeof data));
	fstat(a[0], &st);
	say("  digest %08x, size %ld, %ld links", digest(data, n < 0 ? 0 : n), st.st_size, st.st_nlink);
	SEE(write(a[0], "more", 4));
}

KIND(open_file, 0) {
	char *name = new_name();
	if (!below(3)) sprintf(name, "/dev/shm/%d", serial());
	int size = below(9000);
	close(new_file(name, 0, size));
	int fd = MUST(open(name, ONE_OF(O_RDONLY, O_WRONLY, O_RDWR) | MAYBE(O_APPEND) | MAYBE(O_NONBLOCK) | MAYBE(O_CLOEXEC) | MAYBE(O_DSYNC) | MAYBE(O_NOFOLLOW)));
	MUST(lseek(fd, below(size + 10), SEEK_SET));
	if (!below(4)) MUST(link(name, strcat(strcpy(malloc(64), name), ".link")));
	if (!below(3)) MUST(unlink(name));
	SHARED(see_file, fd);
	if (!below(3)) SHARED(see_file, MUST(fcntl(fd, F_DUPFD, 100 + below(600))));
}

static void see_times(const long *a) {
	struct stat st;
	fstat(a[0], &st);
	say("  modified %ld.%09ld", st.st_mtim.tv_sec, st.st_mtim.tv_nsec);
}

static void see_attributes(const long *a) {
	char value[16] = "";
	SEE(fgetxattr(a[0], "user.generated", value, sizeof value));
	see_times(a);
}

KIND(deleted_file, 0) {
	char *dir = new_name(), name[64];
	MUST(mkdir(dir, 0777));
	sprintf(name, "%s/file", dir);
	int fd = new_file(name, 0, below(5000));
	if (below(2)) MUST(pwrite(fd, "far", 3, 1 << 20));
	fsetxattr(fd, "user.generated", "value", 5, 0); // not every file system has them
	MUST(futimens(fd, (struct timespec[]){{1000000, 1}, {2000000, below(1000000000)}}));
	MUST(unlink(name));
	if (below(2)) MUST(rmdir(dir));
	OWN(see_attributes, fd);
	OWN(see_file, fd);
}

static void see_named_later(const long *a) {
	char link[64];
	sprintf(link, "/proc/self/fd/%ld", a[0]);
	SEE(linkat(AT_FDCWD, link, AT_FDCWD, (char *)a[1], AT_SYMLINK_FOLLOW));
	see_path((char *)a[1]);
}

KIND(unnamed_file, 0) {
	int fd = MUST(open("/g/files", O_TMPFILE | O_RDWR, 0666)); // O_EXCL is lost: see "Known changes" in docs/fidelity.md
	put(fd, 20);
	SHARED(see_named_later, fd, (long)new_name());
}

static void see_seals(const long *a) { SEE(fcntl(a[0], F_GET_SEALS)); }

KIND(memory_file, 0) {
	int fd = MUST(memfd_create("generated", MFD_ALLOW_SEALING | MAYBE(MFD_CLOEXEC)));
	put(fd, below(20000));
	MUST(lseek(fd, below(100), SEEK_SET));
	MUST(fcntl(fd, F_ADD_SEALS, MAYBE(F_SEAL_GROW) | MAYBE(F_SEAL_SHRINK) | MAYBE(F_SEAL_WRITE) | MAYBE(F_SEAL_SEAL)));
	SHARED(see_seals, fd);
	SHARED(see_file, fd);
}

KIND(path_descriptor, 0) {
	char *name = new_name();
	switch (below(4)) {
	case 0: MUST(mkdir(name, 0777)); break;
	case 1: close(new_file(name, 0, 1)); break;
	case 2: MUST(symlink("nowhere", name)); break;
	case 3: MUST(mkfifo(name, 0666)); break;
	}
	SHARED(see_file, MUST(open(name, O_PATH | O_NOFOLLOW)));
}

static void see_listing(const long *a) {
	char entries[4096];
	int names = 0;
	for (long n; (n = getdents64(a[0], entries, sizeof entries)) > 0;)
		for (long at = 0; at < n; at += ((struct dirent64 *)(entries + at))->d_reclen) names++;
	say("  %d more names", names);
}

static int directory(const char *format, int files) {
	char name[64];
	sprintf(name, format, serial());
	MUST(mkdir(name, 0777));
	int fd = MUST(open(name, O_RDONLY | O_DIRECTORY));
	while (files--) sprintf(name, "%d", files), close(MUST(openat(fd, name, O_CREAT | O_WRONLY, 0666)));
	return fd;
}

KIND(open_directory, 0) {
	char entries[4096];
	int fd = directory(below(2) ? "/g/files/%d" : "/dev/shm/%d", below(30));
	if (below(2))
		while (MUST(getdents64(fd, entries, sizeof entries))) continue;
	if (!below(3)) MUST(fchdir(fd));
	SHARED(see_listing, fd);
}

static void see_rest_of_listing(const long *a) {
	char entries[4096], *seen = (char *)a[1];
	int wrong = 0;
	for (long n; (n = getdents64(a[0], entries, a[2] ?: sizeof entries)) > 0;) {
		for (struct dirent64 *d = (void *)entries; (char *)d < entries + n; d = (void *)d + d->d_reclen)
			if (d->d_name[0] != '.') seen[atoi(d->d_name)]++;
		if (a[2]) return;
	}
	for (int i = 0; i < 400; i++) wrong += seen[i] != 1;
	say("  %d names did not come once", wrong);
}

KIND(half_read_directory, RARE) {
	long a[] = {directory("/dev/shm/%d", 400), (long)calloc(400, 1), 2000};
	see_rest_of_listing(a);
	OWN(see_rest_of_listing, a[0], a[1]);
}

static void see_pipe(const long *a) {
	SEE(fcntl(a[0], F_GETPIPE_SZ));
	see_data(a[0]);
}

KIND(pipe, 0) {
	int fd[2];
	if (below(3))
		MUST(pipe2(fd, MAYBE(O_NONBLOCK) | MAYBE(O_CLOEXEC)));
	else {
		char *name = new_name();
		MUST(mkfifo(name, 0666));
		fd[0] = MUST(open(name, O_RDONLY | O_NONBLOCK));
		fd[1] = MUST(open(name, O_WRONLY));
	}
	if (below(2)) MUST(fcntl(fd[0], F_SETPIPE_SZ, PAGE << below(7)));
	if (below(4)) put(fd[1], 1 + below(4000));
	if (!below(3)) close(fd[1]);
	SHARED(see_pipe, pollable(fd[0]));
}

static void see_signal_on_input(const long *a) {
	sigset_t set;
	siginfo_t info = {0};
	sigemptyset(&set), sigaddset(&set, SIGRTMIN + 9);
	put(a[1], 1);
	SEE(sigtimedwait(&set, &info, &(struct timespec){1}));
	SEE(info.si_fd);
}

static void signal_on_input(struct f_owner_ex owner) {
	int fd[2];
	MUST(below(2) ? pipe(fd) : socketpair(AF_UNIX, SOCK_STREAM, 0, fd));
	MUST(fcntl(fd[0], F_SETOWN_EX, &owner));
	MUST(fcntl(fd[0], F_SETSIG, SIGRTMIN + 9));
	MUST(fcntl(fd[0], F_SETFL, O_ASYNC));
	OWN(see_signal_on_input, fd[0], fd[1]);
}

KIND(signal_on_input, 0) { signal_on_input((struct f_owner_ex){gettid() == getpid() && below(2) ? F_OWNER_TID : F_OWNER_PID, getpid()}); }

static void *thread_id(void *id) {
	*(volatile pid_t *)id = gettid();
	idle();
}

static pid_t idle_thread(void) {
	static volatile pid_t id;
	pthread_t thread;
	pthread_create(&thread, NULL, thread_id, (void *)&id);
	while (!id) usleep(200);
	return id;
}

KIND(signal_on_input_to_thread, RARE) { signal_on_input((struct f_owner_ex){F_OWNER_TID, idle_thread()}); }

static void see_locks(const long *a) {
	pid_t pid = spawn();
	if (!pid) { // a process never conflicts with itself
		int fd = open((char *)a[0], O_RDWR);
		struct flock lock = {F_WRLCK};
		SEE(fcntl(fd, F_GETLK, &lock));
		say("  lock %d from %ld for %ld of %d", lock.l_type, lock.l_start, lock.l_len, who(lock.l_pid));
		SEE(flock(fd, LOCK_EX | LOCK_NB));
		_exit(0);
	}
	waitpid(pid, NULL, 0);
}

KIND(lock, 0) {
	char *name = new_name();
	int fd = new_file(name, 0, PAGE), how = below(3), mapped = below(2);
	struct flock lock = {ONE_OF(F_RDLCK, F_WRLCK), SEEK_SET, below(100), below(100)};
	MUST(how == 0 ? flock(fd, ONE_OF(LOCK_SH, LOCK_EX)) : fcntl(fd, how == 1 ? F_SETLK : F_OFD_SETLK, &lock));
	if (mapped) MUST(mmap(0, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
	if (mapped && how == 0 && below(2)) close(fd);
	OWN(see_locks, (long)name);
}

static void see_watch(const long *a) {
	struct inotify_event event[8] = {0};
	SEE(utimensat(AT_FDCWD, (char *)a[1], NULL, AT_SYMLINK_NOFOLLOW));
	SEE(read(a[0], event, sizeof event));
	say("  watch %d, mask %x", event->wd, event->mask);
	SEE(inotify_add_watch(a[0], "/bin", IN_DELETE_SELF));
}

KIND(watch, 0) {
	char *name = new_name(), events[256];
	int fd = MUST(inotify_init1(IN_NONBLOCK));
	switch (below(3)) {
	case 0: MUST(mkdir(name, 0777)); break;
	case 1: close(new_file(name, 0, 1)); break;
	case 2: MUST(symlink("nowhere", name)); break;
	}
	MUST(inotify_add_watch(fd, name, IN_ATTRIB | IN_DONT_FOLLOW | MAYBE(IN_ONESHOT)));
	if (below(2)) {
		MUST(inotify_rm_watch(fd, MUST(inotify_add_watch(fd, "/etc", IN_DELETE_SELF))));
		MUST(read(fd, events, sizeof events));
	}
	OWN(see_watch, fd, (long)name);
}

KIND(unread_watch, RARE) {
	char *name = new_name();
	int fd = MUST(inotify_init1(IN_NONBLOCK));
	MUST(mkdir(name, 0777));
	MUST(inotify_add_watch(fd, name, IN_ATTRIB));
	MUST(chmod(name, 0700));
	OWN(see_pipe, fd);
}

KIND(watch_in_proc, RARE) {
	int fd = MUST(inotify_init1(IN_NONBLOCK));
	MUST(inotify_add_watch(fd, "/proc/version", IN_ATTRIB));
	OWN(see_pipe, fd);
}

static void see_readable(const long *a) {
	char byte;
	SEE(pread(a[0], &byte, 1, 0));
}

KIND(file_of_proc, 0) {
	const char *names[] = {"/proc/self/status", "/proc/thread-self/stat", "/proc/meminfo", "/proc/sys/kernel/pid_max", "/proc/self/mountinfo", "/dev/zero", "/dev/urandom"};
	int n = below(COUNT(names));
	OWN(see_readable, MUST(open(names[n == 1 && gettid() != getpid() ? 0 : n], O_RDONLY))); // see file_of_thread
}

KIND(file_of_thread, RARE) {
	char path[64];
	sprintf(path, "/proc/self/task/%d/stat", idle_thread());
	OWN(see_readable, MUST(open(path, O_RDONLY)));
}

KIND(file_in_memory, 0) {
	char name[64];
	sprintf(name, "/dev/shm/%d", serial());
	int fd = new_file(name, 0, ONE_OF(10, 100000, 3 << 20));
	fsetxattr(fd, "user.generated", "value", 5, 0); // older kernels have none there
	MUST(futimens(fd, (struct timespec[]){{1000000, 1}, {2000000, below(1000000000)}}));
	MUST(lseek(fd, 5, SEEK_SET));
	OWN(see_attributes, fd);
	OWN(see_file, fd);
}
