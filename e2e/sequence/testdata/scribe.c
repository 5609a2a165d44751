// scribe writes and reads a guest's files. Each change is atomic, and durable when scribe exits with 0. It syncs nothing but that change.
//
//   scribe beat                        counts in its process name, for ever
//   scribe list DIR...                 prints each DIR that exists, and "DIR FILE VALUE" for its files
//   scribe write|overwrite DIR FILE N  gives a file the value N: by a new file, or in place
//   scribe rename DIR FILE TO
//   scribe delete DIR FILE
//   scribe map DIR FILE                leaves a process that has mapped the file and dirtied its first page
//   scribe store DIR FILE N            has that process store N and unmap the file, which it keeps open
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#define must(ok) ((ok) ? (void)0 : err(1, "%s", #ok))

enum { words = 8192, unchanged = 42 };

static struct content {
	long value, scratch, pattern[words];
} content;

static void list(const char *dir)
{
	glob_t files = {0};
	if (chdir(dir))
		return;
	puts(dir);
	glob("f*", 0, NULL, &files);
	for (size_t i = 0; i < files.gl_pathc; i++) {
		int fd = open(files.gl_pathv[i], O_RDONLY);
		must(fd >= 0);
		ssize_t n = read(fd, &content, sizeof content);
		must(n >= 0);
		int whole = n == sizeof content;
		for (int w = 0; w < words; w++)
			whole &= content.pattern[w] == content.pattern[0] + w;
		printf("%s %s %ld%s\n", dir, files.gl_pathv[i], content.value, whole ? "" : "-damaged");
	}
}

static int existing(const char *file)
{
	int fd = open(file, O_RDWR);
	if (fd < 0)
		exit(unchanged);
	return fd;
}

// The mapping process waits while the link mailbox says "0", and removes it when it has stored another value. /dev ends with the boot.
static void map(int fd, const char *mailbox)
{
	if (symlink("0", mailbox))
		exit(unchanged);
	int ready[2];
	char order[32] = "";
	must(!pipe(ready));
	if (fork()) {
		close(ready[1]);
		exit(read(ready[0], order, 1) != 1);
	}
	must(!daemon(0, 0));
	struct content *mapped = mmap(NULL, sizeof content, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	must(mapped != MAP_FAILED);
	mapped->scratch++;
	must(write(ready[1], "", 1) == 1 && !close(ready[0]) && !close(ready[1]));
	while (readlink(mailbox, order, sizeof order - 1) > 0 && !atol(order))
		usleep(50000);
	if (!atol(order))
		exit(0);
	mapped->value = atol(order);
	must(!msync(mapped, sizeof content, MS_SYNC) && !munmap(mapped, sizeof content) && !unlink(mailbox));
	for (;;)
		pause();
}

static void store(const char *mailbox, const char *value)
{
	struct stat st;
	if (lstat(mailbox, &st))
		exit(unchanged);
	must(!symlink(value, "/dev/shm/new") && !rename("/dev/shm/new", mailbox));
	while (!lstat(mailbox, &st))
		usleep(10000);
}

static char *mailbox(const char *dir, const char *file)
{
	char *path;
	must(asprintf(&path, "/dev/shm/%s.%s", basename(dir), file) > 0);
	return path;
}

int main(int argc, char **argv)
{
	must(argc > 1);
	const char *verb = argv[1];
	for (unsigned beat = 0; !strcmp(verb, "beat"); beat++) {
		char name[16];
		snprintf(name, sizeof name, "beat%u", beat);
		prctl(PR_SET_NAME, name);
		usleep(50000);
	}
	if (!strcmp(verb, "list")) {
		for (int i = 2; i < argc; i++)
			list(argv[i]);
		return 0;
	}
	must(argc > 3 && !chdir(argv[2]));
	const char *file = argv[3], *operand = argc > 4 ? argv[4] : "", *box = mailbox(argv[2], file);
	content.value = atol(operand);
	if (!strcmp(verb, "map")) {
		map(existing(file), box);
	} else if (!strcmp(verb, "store")) {
		store(box, operand);
	} else if (!strcmp(verb, "overwrite")) {
		int fd = existing(file);
		must(write(fd, &content.value, sizeof(long)) == sizeof(long) && !fsync(fd));
	} else {
		unlink(box); // the name will no longer lead to the mapped file
		if (!strcmp(verb, "write")) {
			for (int w = 0; w < words; w++)
				content.pattern[w] = content.value * words + w;
			int fd = creat("new", 0644);
			must(write(fd, &content, sizeof content) == sizeof content && !fsync(fd) && !rename("new", file));
		} else if (!strcmp(verb, "rename")) {
			close(existing(file));
			unlink(mailbox(argv[2], operand));
			must(!rename(file, operand));
		} else {
			close(existing(file));
			must(!unlink(file));
		}
		must(!fsync(open(".", O_RDONLY)));
	}
	return 0;
}
