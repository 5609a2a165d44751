/* System V segments that are large enough to be made before the freeze. */
#include "case.h"
#include <sys/shm.h>

#define LARGE ((17 << 20) + 100)

struct segment {
	int id;
	char *at, fill;
	struct shmid_ds state;
};

static struct segment large_segment(key_t key, char fill)
{
	struct segment s = { SYS(shmget(key, LARGE, IPC_CREAT | 0640)), .fill = fill };

	memset(s.at = (char *)SYS(shmat(s.id, NULL, 0)), fill, LARGE);
	return s;
}

static void migrate_segments(struct segment *all, int n)
{
	struct shmid_ds now;
	struct shm_info info;

	for (struct segment *s = all; s < all + n; s++)
		SYS(shmctl(s->id, IPC_STAT, &s->state));
	unlink("/changing-segments");
	migration();
	for (struct segment *s = all; s < all + n; s++) {
		SYS(shmctl(s->id, IPC_STAT, &now));
		CHECK(!memcmp(&now.shm_perm, &s->state.shm_perm, sizeof(now.shm_perm)));
		CHECK(now.shm_segsz == LARGE && now.shm_nattch == s->state.shm_nattch);
		CHECK(s->at[0] == s->fill && !memcmp(s->at, s->at + 1, LARGE - 1));
	}
	SYS(shmctl(0, SHM_INFO, (struct shmid_ds *)&info));
	CHECK(info.used_ids == n);
}

FIXTURE(large_segments)
{
	SYS(shmctl(SYS(shmget(IPC_PRIVATE, 1, 0)), IPC_RMID, NULL));
	SYS(setegid(8)), SYS(seteuid(7));
	struct segment all[] = { large_segment(-5, 'a'), large_segment(6, 'b') };
	SYS(seteuid(0)), SYS(setegid(0));
	SYS(shmctl(all[1].id, IPC_RMID, NULL));
	migrate_segments(all, 2);
}

/* It changes them when /hold is removed. */
FIXTURE(late_segments)
{
	struct segment gone = large_segment(1, 'a'), all[3] = { large_segment(2, 'b'), large_segment(3, 'c') };

	put(1, "ready\n");
	while (!access("/hold", F_OK))
		usleep(10000);
	SYS(shmdt(gone.at)), SYS(shmctl(gone.id, IPC_RMID, NULL));
	memset(all[0].at, all[0].fill = 'x', LARGE);
	SYS(shmctl(all[1].id, IPC_RMID, NULL)); /* takes its key */
	all[2] = large_segment(1, 'y');
	migrate_segments(all, 3);
}

/* CRIU names a segment by its ID, and other shared memory by its inode. */
FIXTURE(segment_with_number_of_memfd)
{
	int memfd = SYS(memfd_create("twin", 0)), next = SYS(open("/proc/sys/kernel/shm_next_id", O_WRONLY));
	char text[6] = "", *segment;
	struct stat st;

	put(memfd, "memfd"), SYS(ftruncate(memfd, 4096)), SYS(fstat(memfd, &st));
	SYS(dprintf(next, "%lu", st.st_ino)), close(next);
	CHECK(shmget(IPC_PRIVATE, 4096, 0600) == (int)st.st_ino);
	strcpy(segment = (char *)SYS(shmat(st.st_ino, NULL, 0)), "segment");
	migration();
	CHECK(pread(memfd, text, 5, 0) == 5 && !strcmp(text, "memfd"));
	CHECK(!strcmp(segment, "segment"));
}
