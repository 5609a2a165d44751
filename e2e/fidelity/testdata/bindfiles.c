#include "case.h"

#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/mount.h>

/* Holds something in each way in the bind mount /host. SIGUSR1 has it write to its mapping, whose page is dirty already. */
static volatile char *shared;

static void write_mapping(int number) { *shared = number, close(creat("/written", 0600)); }

FIXTURE(uses_bind_mount)
{
	int mapped;

	SYS(chdir("/host"));
	put(SYS(creat("journal", 0644)), "old\n");
	SYS(flock(SYS(open("locked", O_CREAT | O_RDONLY, 0644)), LOCK_SH));
	SYS(ftruncate(mapped = SYS(open("mapped", O_CREAT | O_RDWR, 0644)), 4096));
	shared = (char *)SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, mapped, 0));
	*shared = 1, close(mapped), SYS(open("mapped", O_RDONLY));
	SYS(flock(mapped = SYS(open("locked-by-mapping", O_CREAT | O_RDONLY, 0644)), LOCK_SH));
	SYS(mmap(NULL, 4096, PROT_READ, MAP_SHARED, mapped, 0)), close(mapped);
	SYS(open("read", O_CREAT | O_RDONLY, 0644));
	SYS(mkfifo("fifo", 0644)), SYS(open("fifo", O_RDWR));
	SYS(mkdir("watched", 0755)), SYS(inotify_add_watch(inotify_init(), "watched", IN_CREATE));
	SYS(mkdir("source", 0755)), SYS(mkdir("/mounted", 0755)), SYS(mount("source", "/mounted", NULL, MS_BIND, NULL));
	SYS(mkdir("sockets", 0755)), bound(SOCK_STREAM, "/host/sockets/s", 0);
	SYS(chdir("/"));
	signal(SIGUSR1, write_mapping);
	migration();
}
