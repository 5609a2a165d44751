// generated SEED [all | rare=N | meddle | KIND]: see program.h. It makes /g/ready, goes on when /g/go exists, and then makes /g/done.
// With "all", every ordinary kind is made several times. With "rare=N", the Nth rare kind is made too. With a kind, only that is made.
// With "meddle", some actors run again and others are changed from outside, when /g/meddle or /g/go exists. It then makes /g/meddled.
// Without a seed it lists the rare kinds. "generated restless NAME" is a program of restless.c.
#include "program.h"

#include <grp.h>
#include <pthread.h>
#include <sched.h>
#include <stdarg.h>
#include <sys/resource.h>
#include <sys/uio.h>

#define MOST_ACTORS 8
#define RARE_EVERY 32 // seeds

extern struct kind __start_kinds[], __stop_kinds[];

static struct {
	uint64_t random;
	int serial, actors, wanted, next_kind, tasks;
	volatile int ready[MOST_ACTORS], turn, done;
	pid_t task[1024];
	volatile char idle[1024];
	struct wait wait[MOST_ACTORS], again[MOST_ACTORS];
	volatile bool meddling;
	struct kind *rare, *only;
	bool all;
} *world;

struct actor {
	int number, observers, pollables;
	struct {
		const char *name;
		observer *f;
		bool shared;
		long args[6];
	} observer[512];
	int pollable[512];
};
static __thread struct actor self = {.number = -1};
static volatile int poked;

unsigned below(unsigned n) { // splitmix64
	uint64_t z = world->random += 0x9e3779b97f4a7c15;
	z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
	z = (z ^ z >> 27) * 0x94d049bb133111eb;
	return (z ^ z >> 31) % n;
}

int serial(void) { return ++world->serial; }

char *new_name(void) {
	char *name;
	MUST(asprintf(&name, "/g/files/%d", serial()));
	return name;
}

void say(const char *format, ...) {
	char line[1024];
	int saved = errno, n = sprintf(line, "%d: ", self.number);
	va_list args;
	va_start(args, format);
	errno = saved;
	vsnprintf(line + n, sizeof line - n - 1, format, args);
	va_end(args);
	if (write(1, line, strlen(strcat(line, "\n"))) < 0) _exit(3);
	errno = saved;
}

void broken(const char *what) {
	say("BROKEN %s: %m", what);
	close(creat("/g/ready", 0666));
	close(creat("/g/done", 0666));
	_exit(2);
}

long see(const char *what, long result) {
	result == -1 ? say("  %s: %m", what) : say("  %s: %ld", what, result);
	return result;
}

void later(const char *name, observer *f, bool shared, const long *args) {
	if (self.observers == COUNT(self.observer)) errno = ENOSPC, broken("observers");
	typeof(*self.observer) *o = &self.observer[self.observers++];
	o->name = name, o->f = f, o->shared = shared;
	memcpy(o->args, args, sizeof o->args);
}

int pollable(int fd) { return self.pollable[self.pollables++ % COUNT(self.pollable)] = fd; }
int some_pollable(void) { return self.pollables ? self.pollable[below(self.pollables) % COUNT(self.pollable)] : -1; }

static void enrol(void) {
	world->task[world->tasks] = gettid();
	__atomic_add_fetch(&world->tasks, 1, __ATOMIC_SEQ_CST);
}

pid_t spawn(void) {
	int before = world->tasks;
	pid_t pid = MUST(fork());
	if (!pid) enrol();
	while (pid && *(volatile int *)&world->tasks == before) usleep(200);
	return pid;
}

int who(pid_t id) {
	for (int i = 0; i < world->tasks; i++)
		if (world->task[i] == id) return i;
	return id == 1 ? -1 : id ? -2 : -3;
}

void await_pause(pid_t pid) {
	while (world->idle[who(pid)] == 0) usleep(200);
	await_state(pid, 'S');
}

void idle(void) {
	if (who(gettid()) >= 0) world->idle[who(gettid())] = 1;
	for (;;) pause();
}

static void act(int number);

static void *act_in_thread(void *number) {
	enrol();
	act((long)number);
	return NULL;
}

// become is the beginning of a forked actor.
static void become(int number) {
	int kept = 0;
	for (int i = 0; i < self.observers; i++)
		if (self.observer[i].shared && below(2)) self.observer[kept++] = self.observer[i];
	self.observers = kept;
	switch (below(4)) {
	case 0: MUST(setpgid(0, 0)); break;
	case 1: MUST(setsid()); break;
	}
	if (!below(5)) { // a daemon: its parent, which may lead its session, is gone
		pid_t parent = getpid();
		if (spawn()) _exit(0);
		while (getppid() == parent) usleep(200);
	}
	if (!getuid() && !below(3)) enter_namespaces();
	if (!getuid() && !world->rare && !below(5)) {
		int id = 1000 + below(3);
		MUST(setgroups(below(3), (gid_t[]){20, 30}));
		MUST(setresgid(id + 100, id + 100, id + 100));
		MUST(setresuid(id, id, id));
	}
	act(number);
}

static void start_actor(void) {
	long number = world->actors++;
	pthread_t thread;
	if (number && !below(3))
		errno = pthread_create(&thread, NULL, act_in_thread, (void *)number), MUST(errno ? -1 : 0);
	else if (!spawn())
		become(number);
	while (!world->ready[number]) usleep(200);
}

static bool fits(const struct kind *k) { return !(k->flags & ROOT && getuid()) && !(k->flags & LEADER && gettid() != getpid()); }

static void make(const struct kind *k) {
	say("makes %s", k->name);
	k->make();
}

static void make_any(void) {
	int kinds = __stop_kinds - __start_kinds;
	const struct kind *k = &__start_kinds[(world->all ? world->next_kind++ : below(kinds)) % kinds];
	if (world->only) k = world->only;
	if (fits(k) && !(k->flags & RARE)) make(k);
}

static void act(int number) {
	self.number = number;
	for (int steps = world->all ? __stop_kinds - __start_kinds : 2 + below(8); steps; steps--) {
		make_any();
		if (world->actors < world->wanted && !below(world->all ? 40 : 4)) start_actor();
	}
	if (world->rare && fits(world->rare)) {
		const struct kind *k = world->rare;
		world->rare = NULL;
		make(k);
	}
	struct wait *w = &world->wait[number];
	w->pid = getpid(), w->tid = gettid();
	world->ready[number] = 1;
	block(w);
	if (world->meddling) {
		make_any(), make_any();
		w = &world->again[number];
		w->pid = getpid(), w->tid = gettid();
		world->ready[number] = 2;
		block(w);
	}
	if (poked) say("poked with %d", poked);
	if (world->turn != number) say("woke before its turn");
	while (world->turn != number) usleep(1000);
	see_thread();
	if (gettid() == getpid()) see_descriptors();
	for (int i = 0; i < self.observers; i++) {
		say("%s", self.observer[i].name);
		self.observer[i].f(self.observer[i].args);
	}
	world->done = number;
	idle();
}

static struct kind *rare_kind(unsigned n) {
	for (;;)
		for (struct kind *k = __start_kinds; k < __stop_kinds; k++)
			if (k->flags & RARE && !n--) return k;
}

static void change_from_outside(const struct wait *w) {
	char path[64];
	int value = serial(), fd;

	switch (below(7)) {
	case 0: SEE(prlimit(w->pid, RLIMIT_MSGQUEUE, &(struct rlimit){value, value}, NULL)); break;
	case 1: SEE(setpriority(PRIO_PROCESS, w->tid, 19)); break;
	case 2: SEE(sched_setscheduler(w->tid, SCHED_BATCH, &(struct sched_param){})); break;
	case 3: SEE(syscall(SYS_tgkill, w->pid, w->tid, SIGRTMIN + 9)); break;
	case 4:
		sprintf(path, "/proc/%d/oom_score_adj", w->pid);
		SEE(write(fd = MUST(open(path, O_WRONLY)), "999", 3));
		close(fd);
		break;
	default: SEE(process_vm_writev(w->pid, &(struct iovec){&value, sizeof value}, 1, &(struct iovec){(void *)&poked, sizeof value}, 1, 0));
	}
}

static void meddle(void) {
	while (access("/g/meddle", F_OK) && access("/g/go", F_OK)) usleep(10000);
	world->meddling = true;
	for (int i = 0; i < world->actors; i++) {
		int what = below(3);
		if (what == 1) change_from_outside(&world->wait[i]);
		if (what) continue;
		wake(&world->wait[i]);
		while (world->ready[i] != 2) usleep(200);
		await_state(world->wait[i].tid, 'S');
	}
	world->meddling = false;
	close(MUST(creat("/g/meddled", 0666)));
}

static int by_name(const void *a, const void *b) { return strcmp(((struct kind *)a)->name, ((struct kind *)b)->name); }

int main(int argc, char **argv) {
	unsigned seed = argc > 1 ? atoi(argv[1]) : 0, n;
	bool meddles = argc > 2 && !strcmp(argv[2], "meddle");
	sigset_t blocked;

	qsort(__start_kinds, __stop_kinds - __start_kinds, sizeof(struct kind), by_name);
	if (argc < 2) {
		for (struct kind *k = __start_kinds; k < __stop_kinds; k++)
			if (k->flags & RARE) puts(k->name);
		return 0;
	}
	if (argc == 3 && !strcmp(argv[1], "restless")) restless(argv[2]);
	world = (void *)MUST(mmap(0, sizeof *world, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
	world->random = seed, world->turn = world->done = -1;
	world->all = argc > 2 && !strcmp(argv[2], "all");
	if (argc > 2 && sscanf(argv[2], "rare=%u", &n) == 1) world->rare = rare_kind(n);
	if (argc > 2) world->only = bsearch(&(struct kind){argv[2]}, __start_kinds, __stop_kinds - __start_kinds, sizeof(struct kind), by_name);
	if (argc == 2 && seed % RARE_EVERY == 0) world->rare = rare_kind(seed / RARE_EVERY);
	world->wanted = world->only ? 1 : world->all ? 4 : 2 + below(MOST_ACTORS - 1);

	umask(0);
	MUST(mkdir("/g/files", 0777));
	MUST(chdir("/g/files"));
	sigfillset(&blocked); // signals stay pending, for observers
	sigdelset(&blocked, SIGSEGV);
	MUST(sigprocmask(SIG_SETMASK, &blocked, NULL));
	enrol();
	for (int i = 0; i < world->wanted; i++) prepare_wait(&world->wait[i]);
	for (int i = 0; meddles && i < world->wanted; i++) prepare_wait(&world->again[i]);
	while (world->actors < world->wanted) start_actor();
	for (int i = 0; i < world->actors; i++) await_state(world->wait[i].tid, 'S');
	close(MUST(creat("/g/ready", 0666)));

	if (meddles) meddle();
	while (access("/g/go", F_OK)) usleep(10000);
	for (int i = 0; i < world->actors; i++) {
		world->turn = i;
		wake(world->ready[i] == 2 ? &world->again[i] : &world->wait[i]);
		for (int ms = 0; world->done != i && ms < 20000; ms++) usleep(1000);
		if (world->done != i) {
			say("actor %d hangs or has died", i);
			break;
		}
	}
	close(MUST(creat("/g/done", 0666)));
	idle();
}
