// ledger ADDRESS PORT appends "EPOCH NUMBER" to /data/ledger once a second, and sends each line there once it is synced.
// It also keeps count in a file and in a shared mapping that it never syncs, and watches its directory. It reports the first fault and ends.
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define MUST(condition) \
	if (errno = 0, !(condition)) \
		return dprintf(witness, "fault: %s: %m\n", #condition), 1

int main(int argc, char **argv)
{
	struct sockaddr_in to = { AF_INET, htons(atoi(argv[2])), { inet_addr(argv[1]) } };
	int witness = socket(AF_INET, SOCK_DGRAM, 0), watch = inotify_init1(IN_NONBLOCK), ledger, unsynced, mapped, *count;
	char line[16], events[4096];
	struct stat st;

	MUST(connect(witness, (void *)&to, sizeof(to)) == 0);
	MUST((ledger = open("/data/ledger", O_WRONLY | O_CREAT | O_APPEND, 0644)) >= 0 && fstat(ledger, &st) == 0);
	MUST((unsynced = open("/data/unsynced", O_RDWR | O_CREAT | O_TRUNC, 0644)) >= 0);
	MUST((mapped = open("/data/mapped", O_RDWR | O_CREAT | O_TRUNC, 0644)) >= 0 && ftruncate(mapped, 4096) == 0);
	MUST((count = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, mapped, 0)) != MAP_FAILED);
	MUST(inotify_add_watch(watch, "/data", IN_MODIFY) > 0);
	for (int i = 0, last;; i++) {
		MUST((*count)++ == i);
		MUST(i == 0 || (pread(unsynced, &last, sizeof(i), (i - 1) * sizeof(i)) == sizeof(i) && last == i - 1));
		MUST(write(unsynced, &i, sizeof(i)) == sizeof(i));
		MUST(read(watch, events, sizeof(events)) > 0);
		int n = snprintf(line, sizeof(line), "%04d %06ld\n", atoi(getenv("VZ_EPOCH")), st.st_size / 12 + i);
		MUST(write(ledger, line, n) == n && fsync(ledger) == 0);
		send(witness, line, n, 0);
		while (read(watch, events, sizeof(events)) > 0)
			;
		sleep(1);
	}
}
