// Mappings, and System V and POSIX IPC.
#include "program.h"

#include <mqueue.h>
#include <sched.h>
#include <sys/msg.h>
#include <sys/sem.h>
#include <sys/shm.h>

// see_flags prints those of a mapping's VmFlags that a program has asked for.
static void see_flags(long address) {
	char line[512], flags[64] = "";
	unsigned long from, to;
	bool ours = false;
	FILE *smaps = fopen("/proc/self/smaps", "r");
	while (smaps && fgets(line, sizeof line, smaps)) {
		if (sscanf(line, "%lx-%lx ", &from, &to) == 2) ours = from <= address && address < to;
		for (const char *f = " rd wr ex sh lo lf sr rr dc dd wf hg nh"; ours && !strncmp(line, "VmFlags", 7) && *f; f += 3)
			if (memmem(line, strlen(line), f, 3)) strncat(flags, f, 3);
	}
	if (smaps) fclose(smaps);
	say("  flags%s", flags);
}

static void see_memory(const long *a) {
	see_flags(a[0]);
	SEE(mprotect((void *)a[0], a[1], PROT_READ | PROT_WRITE));
	say("  digest %08x", digest((void *)a[0], a[1]));
	fill((void *)a[0], 100, serial()); // for those who share it
}

KIND(mapping, 0) {
	long size = PAGE * ONE_OF(1, 3, 40, 700), shared = !below(3), fd = -1;
	if (below(2)) {
		char *name = new_name();
		fd = MUST(below(3) ? open(name, O_CREAT | O_RDWR, 0666) : memfd_create("mapped", 0));
		put(fd, size);
		if (!below(3)) unlink(name);
	}
	char *p = (char *)MUST(mmap(0, size, PROT_READ | PROT_WRITE, (shared ? MAP_SHARED : MAP_PRIVATE) | (fd < 0 ? MAP_ANONYMOUS : 0), fd, 0));
	if (below(2)) close(fd);
	for (int n = below(6); n; n--) fill(p + PAGE * below(size / PAGE), PAGE, serial());
	int advice = ONE_OF(MADV_NORMAL, MADV_RANDOM, MADV_SEQUENTIAL, MADV_DONTDUMP, MADV_DONTFORK, MADV_WIPEONFORK, MADV_NOHUGEPAGE);
	madvise(p, size, advice); // not each is for every mapping
	if (!below(4) && size <= 3 * PAGE) MUST(mlock2(p, size, MAYBE(MLOCK_ONFAULT)));
	if (!below(3)) MUST(mprotect(p, size, ONE_OF(PROT_NONE, PROT_READ, PROT_READ | PROT_EXEC)));
	later("see_memory", see_memory, advice != MADV_DONTFORK, (long[6]){(long)p, size});
}

KIND(shared_code, 0) { // below the program, as PHP has it
	void *p = mmap((void *)0x100000, PAGE, PROT_READ | PROT_EXEC, MAP_SHARED | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE, -1, 0);
	if (p != MAP_FAILED) SHARED(see_memory, (long)p, PAGE);
}

static void see_future_mapping(const long *a) {
	see_flags(MUST(mmap(0, PAGE, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)));
	MUST(write(a[0], "", 1));
}

static void see_locking_child(const long *a) {
	MUST(write(a[0], "", 1));
	readable(a[0], 5000);
}

KIND(future_locks, 0) { // in a process of its own, which maps little
	int link[2], flags = MCL_FUTURE | MAYBE(MCL_ONFAULT);
	char byte;
	MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, link));
	if (!spawn()) {
		MUST(mlockall(flags));
		MUST(write(link[1], "", 1));
		MUST(read(link[1], &byte, 1));
		see_future_mapping(&(long){link[1]});
		idle();
	}
	MUST(read(link[0], &byte, 1));
	OWN(see_locking_child, link[0]);
}

static void see_segment(const long *a) {
	struct shmid_ds ds = {0};
	SEE(shmctl(a[2], IPC_STAT, &ds));
	say("  key %d, mode %o, owner %d, creator %d, size %zu", ds.shm_perm.__key, ds.shm_perm.mode, ds.shm_perm.uid, ds.shm_perm.cuid, ds.shm_segsz);
	see_memory(a);
}

bool has_segment; // this process

KIND(segment, 0) {
	has_segment = true;
	long size = PAGE * ONE_OF(1, 20, 600);
	int id = MUST(shmget(MAYBE(serial()), size, IPC_CREAT | ONE_OF(0600, 0666)));
	char *p = (char *)MUST(shmat(id, NULL, 0));
	fill(p + PAGE * below(size / PAGE), PAGE, serial());
	if (below(2)) MUST(shmctl(id, IPC_RMID, NULL));
	OWN(see_segment, (long)p, size, id);
}

KIND(segment_of_another_namespace, RARE | ROOT) {
	make_segment();
	pid_t pid = spawn();
	if (!pid) MUST(unshare(CLONE_NEWIPC)), idle();
	await_pause(pid);
}

static void see_semaphore(const long *a) {
	SEE(semctl(a[0], 1, GETVAL));
	kill(a[1], SIGKILL);
	waitpid(a[1], NULL, 0);
	SEE(semctl(a[0], 1, GETVAL));
}

KIND(semaphore, 0) {
	int id = MUST(semget(IPC_PRIVATE, 2 + below(3), 0666)), undo = MAYBE(SEM_UNDO), add = 1 + below(9);
	pid_t pid = spawn();
	if (!pid) MUST(semop(id, &(struct sembuf){1, add, undo}, 1)), idle();
	await_pause(pid);
	OWN(see_semaphore, id, pid);
}

static void see_messages(const long *a) {
	long message[16];
	for (long n; (n = msgrcv(a[0], message, 100, 0, IPC_NOWAIT)) >= 0;) say("  type %ld, %ld bytes, digest %08x", *message, n, digest(message + 1, n));
}

KIND(message_queue, 0) {
	int id = MUST(msgget(IPC_PRIVATE, 0666));
	for (int n = below(4); n; n--) MUST(msgsnd(id, (long[16]){1 + below(5), serial()}, 8 + below(90), 0));
	OWN(see_messages, id);
}

static void see_posix_queue(const long *a) {
	char message[64];
	unsigned priority = 0;
	mqd_t queue = mq_open((char *)a[0], O_RDONLY | O_NONBLOCK);
	SEE(mq_receive(queue, message, sizeof message, &priority));
	SEE(priority);
	mq_close(queue);
}

static mqd_t posix_queue(void) {
	char *name = strrchr(new_name(), '/');
	mqd_t queue = MUST(mq_open(name, O_CREAT | O_RDWR, 0666, &(struct mq_attr){0, 2, 64}));
	MUST(mq_send(queue, "message", 7, below(9)));
	OWN(see_posix_queue, (long)name);
	return queue;
}

KIND(closed_posix_queue, 0) {
	if (!nested_ipc) mq_close(posix_queue());
}

KIND(open_posix_queue, RARE) { posix_queue(); }
