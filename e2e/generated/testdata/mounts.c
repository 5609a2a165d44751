// Mounts and namespaces.
#include "program.h"

#include <sched.h>
#include <sys/mount.h>
#include <sys/statvfs.h>

bool nested_ipc;

// enter_namespaces is for a new process.
void enter_namespaces(void) {
	int flags = ONE_OF(CLONE_NEWNS, CLONE_NEWNS, CLONE_NEWUTS, CLONE_NEWIPC, CLONE_NEWNS | CLONE_NEWUTS | CLONE_NEWIPC);
	char *name = new_name();
	if (has_segment) flags &= ~CLONE_NEWIPC; // see segment_of_another_namespace
	say("enters namespaces %x", flags);
	MUST(unshare(flags));
	nested_ipc |= !!(flags & CLONE_NEWIPC);
	if (flags & CLONE_NEWNS && below(2)) MUST(mount(NULL, "/", NULL, MS_REC | ONE_OF(MS_SLAVE, MS_PRIVATE), NULL));
	if (flags & CLONE_NEWUTS) MUST(setdomainname(name, strlen(name)));
}

static char *in(const char *dir, const char *name) {
	char *path;
	MUST(asprintf(&path, "%s/%s", dir, name));
	return path;
}

static char *new_directory(void) {
	char *name = new_name();
	MUST(mkdir(name, 0777));
	return name;
}

static char *new_tmpfs(void) {
	char *dir = new_directory(), options[64];
	sprintf(options, "size=%dm,mode=%o", 1 + below(8), (int)ONE_OF(0777, 01777, 0755));
	MUST(mount("generated", dir, "tmpfs", MAYBE(MS_NOSUID) | MAYBE(MS_NODEV) | MAYBE(MS_NOEXEC) | MAYBE(MS_NOATIME), options));
	int fd = MUST(creat(in(dir, "file"), 0666));
	put(fd, 1 + below(40));
	MUST(futimens(fd, (struct timespec[]){{1000000, 1}, {2000000, below(1000000000)}}));
	MUST(mkdir(in(dir, "sub"), 0777));
	if (below(2)) close(fd);
	return dir;
}

static void see_mount(const long *a) {
	struct statvfs fs = {0};
	struct stat st = {0};
	char *dir = (char *)a[0];
	SEE(statvfs(dir, &fs));
	SEE(stat(in(dir, "file"), &st));
	say("  flags %lx, %ld blocks, modified %ld.%09ld", fs.f_flag, a[1] ? fs.f_blocks : 0, st.st_mtim.tv_sec, st.st_mtim.tv_nsec);
	see_path(in(dir, "file"));
	SEE(mkdir(in(dir, "new"), 0777));
}

KIND(tmpfs, ROOT) {
	char *dir = new_tmpfs();
	if (!below(4)) mount(NULL, dir, NULL, MS_REMOUNT | MAYBE(MS_BIND) | MS_RDONLY, NULL); // not with a file that is open for writing
	SHARED(see_mount, (long)dir, true);
}

KIND(bind_mount, ROOT) {
	char *from = below(2) ? new_tmpfs() : new_directory(), *to = new_directory();
	MUST(mount(from, to, NULL, MS_BIND, NULL));
	if (below(2)) mount(NULL, to, NULL, MS_REMOUNT | MS_BIND | MS_RDONLY | MS_NOSUID | MAYBE(256), NULL); // MS_NOSYMFOLLOW
	SHARED(see_mount, (long)to);
}

static void see_propagation(const long *a) {
	char *from = in((char *)a[0], "sub");
	SEE(mount("later", from, "tmpfs", 0, NULL));
	close(creat(in(from, "file"), 0666));
	SEE(access(in((char *)a[1], "sub/file"), F_OK));
}

KIND(propagation, ROOT) {
	char *one = new_tmpfs(), *other = new_directory();
	MUST(mount(NULL, one, NULL, MS_SHARED, NULL));
	MUST(mount(one, other, NULL, MS_BIND, NULL));
	MUST(mount(NULL, other, NULL, ONE_OF(MS_SHARED, MS_SLAVE, MS_PRIVATE), NULL));
	below(2) ? OWN(see_propagation, (long)one, (long)other) : OWN(see_propagation, (long)other, (long)one);
}

static void see_hidden(const long *a) { SEE(write(a[0], "more", 4)); }

KIND(mount_over_open_file, RARE | ROOT) {
	char *dir = new_directory();
	OWN(see_hidden, MUST(creat(in(dir, "file"), 0666)));
	MUST(mount("over", dir, "tmpfs", 0, NULL));
}

KIND(unmounted_open_file, RARE | ROOT) {
	char *dir = new_tmpfs();
	OWN(see_hidden, MUST(creat(in(dir, "open"), 0666)));
	MUST(umount2(dir, MNT_DETACH));
}

static void see_namespace(const long *a) { SEE(ioctl(a[0], _IO(0xb7, 3))); } // NS_GET_NSTYPE

KIND(namespace_descriptor, RARE | ROOT) {
	char path[64];
	pid_t pid = spawn();
	if (!pid) MUST(unshare(CLONE_NEWNET)), idle();
	await_pause(pid);
	sprintf(path, "/proc/%d/ns/net", pid);
	OWN(see_namespace, MUST(open(path, O_RDONLY)));
	kill(pid, SIGKILL);
	waitpid(pid, NULL, 0);
}
