/* Mappings, and advice about them. */
#include "probe.h"
#include <asm/prctl.h>
#include <linux/mempolicy.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/shm.h>
#include <sys/syscall.h>
#include <sys/uio.h>

enum { PAGE = 4096, RW = PROT_READ | PROT_WRITE, GUARD_INSTALL = 102, GUARD_REMOVE = 103 };
enum { PRIVATE, SHARED, PRIVATE_FILE, SHARED_FILE, MEMFD, KINDS };

/* It is filled with x, and has no neighbour. */
static char *mapping(int kind, long size)
{
	char *at = (char *)SYS(mmap(NULL, size + 2 * PAGE, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)) + PAGE, name[] = "fileXXXXXX";
	int fd = kind == MEMFD ? SYS(memfd_create("m", 0)) : kind >= PRIVATE_FILE ? SYS(mkstemp(name)) : -1;

	if (fd >= 0)
		SYS(ftruncate(fd, size));
	SYS(mmap(at, size, RW, MAP_FIXED | (kind == PRIVATE || kind == PRIVATE_FILE ? MAP_PRIVATE : MAP_SHARED) | (fd < 0 ? MAP_ANONYMOUS : 0), fd, 0));
	close(fd);
	return memset(at, 'x', size);
}

/* Without those that a migration may change. */
static char *flags_of(void *address)
{
	char line[512], *flags = calloc(1, sizeof line);
	unsigned long start = 0, end = 0, a, b;
	FILE *f = fopen("/proc/self/smaps", "r");

	while (fgets(line, sizeof line, f))
		if (sscanf(line, "%lx-%lx ", &a, &b) == 2)
			start = a, end = b;
		else if (!strncmp(line, "VmFlags", 7) && start <= (unsigned long)address && (unsigned long)address < end)
			for (char *flag = strtok(line, " \n"); flag; flag = strtok(NULL, " \n"))
				if (!strstr("ac nr sd um uw", flag))
					strcat(strcat(flags, flag), " ");
	fclose(f);
	CHECK(*flags);
	return flags;
}

static void has_flags(void *address, const char *flags)
{
	if (strcmp(flags_of(address), flags))
		dprintf(1, "%sbecame %s", flags, flags_of(address)), CHECK(!"the same flags");
}

static int is_readable(const char *address)
{
	return process_vm_readv(getpid(), &(struct iovec){ (char[1]){ 0 }, 1 }, 1, &(struct iovec){ (void *)address, 1 }, 1, 0) == 1;
}

/* Each advice on each kind of mapping that takes it, with and without its opposite. */
CARRIED(advice)
{
	enum { ADVICE = 8, SIZE = 64 * PAGE };
	const int advice[ADVICE][2] = {
		{ MADV_RANDOM, MADV_NORMAL }, { MADV_SEQUENTIAL, MADV_NORMAL }, { MADV_DONTFORK, MADV_DOFORK }, { MADV_DONTDUMP, MADV_DODUMP },
		{ MADV_MERGEABLE, MADV_UNMERGEABLE }, { MADV_HUGEPAGE, MADV_NOHUGEPAGE }, { MADV_NOHUGEPAGE, MADV_HUGEPAGE }, { MADV_WIPEONFORK, MADV_KEEPONFORK },
	};
	char *at[2 * ADVICE * KINDS], *before[2 * ADVICE * KINDS];

	for (int i = 0; i < 2 * ADVICE * KINDS; i++) {
		at[i] = mapping(i / 2 / ADVICE, SIZE);
		for (int n = 0; n <= i % 2; n++)
			CHECK(!madvise(at[i], SIZE, advice[i / 2 % ADVICE][n]) || errno == EINVAL);
		before[i] = flags_of(at[i]);
	}
	CHILD();
	migration();
	for (int i = 0; i < 2 * ADVICE * KINDS; i++)
		has_flags(at[i], before[i]), CHECK(at[i][0] == 'x' && at[i][SIZE - 1] == 'x');
}

/* The process is exempt from what it has turned on for all its memory. */
CARRIED(unmergeable_part)
{
	enum { SET_MEMORY_MERGE = 67 };
	char *at = mapping(PRIVATE, PAGE);

	IF_PRESENT(prctl(SET_MEMORY_MERGE, 1, 0, 0, 0));
	SYS(madvise(at, PAGE, MADV_UNMERGEABLE));
	char *before = flags_of(at);
	migration();
	has_flags(at, before);
}

CARRIED(dropped_pages)
{
	char *at[KINDS], *removed = mapping(MEMFD, 3 * PAGE), *freed = mapping(PRIVATE, 3 * PAGE), *out = mapping(PRIVATE_FILE, PAGE);

	for (int i = 0; i < KINDS; i++)
		SYS(madvise((at[i] = mapping(i, 3 * PAGE)) + PAGE, PAGE, MADV_DONTNEED));
	SYS(madvise(removed + PAGE, PAGE, MADV_REMOVE)), SYS(madvise(freed, 3 * PAGE, MADV_FREE)), freed[PAGE] = 'y';
	SYS(madvise(out, PAGE, MADV_COLD)), SYS(madvise(out, PAGE, MADV_PAGEOUT));
	migration();
	for (int i = 0; i < KINDS; i++)
		CHECK(at[i][0] == 'x' && at[i][PAGE] == (i == PRIVATE || i == PRIVATE_FILE ? 0 : 'x') && at[i][2 * PAGE] == 'x');
	CHECK(removed[0] == 'x' && !removed[PAGE] && freed[PAGE] == 'y' && *out == 'x');
}

CARRIED(guards)
{
	char *at[KINDS];
	int has[KINDS];

	for (int i = 0; i < KINDS; i++)
		has[i] = !madvise((at[i] = mapping(i, 4 * PAGE)) + PAGE, 2 * PAGE, GUARD_INSTALL) && !madvise(at[i] + 2 * PAGE, PAGE, GUARD_REMOVE);
	IF_PRESENT(has[PRIVATE] - 1);
	migration();
	for (int i = 0; i < KINDS; i++) {
		CHECK(at[i][0] == 'x' && is_readable(at[i] + PAGE) == !has[i] && is_readable(at[i] + 2 * PAGE) && at[i][3 * PAGE] == 'x');
		if (has[i])
			CHECK(!madvise(at[i] + PAGE, PAGE, GUARD_REMOVE) && at[i][PAGE] == (i == PRIVATE || i == PRIVATE_FILE ? 0 : 'x'));
	}
}

CARRIED(protections)
{
	const int protections[] = { PROT_NONE, PROT_READ, PROT_WRITE, PROT_EXEC, PROT_READ | PROT_EXEC, RW | PROT_EXEC };
	char *at[6 * KINDS], *before[6 * KINDS];

	for (int i = 0; i < 6 * KINDS; i++)
		SYS(mprotect(at[i] = mapping(i / 6, PAGE), PAGE, protections[i % 6])), before[i] = flags_of(at[i]);
	close(SYS(creat("read", 0600))), SYS(truncate("read", PAGE));
	char *read_only = (char *)SYS(mmap(NULL, PAGE, PROT_READ, MAP_SHARED, SYS(open("read", O_RDONLY)), 0));
	migration();
	for (int i = 0; i < 6 * KINDS; i++)
		has_flags(at[i], before[i]), SYS(mprotect(at[i], PAGE, RW)), CHECK(*at[i] == 'x');
	FAILS(EACCES, mprotect(read_only, PAGE, RW));
}

CARRIED(locked_kinds)
{
	char *at[2 * KINDS], *before[2 * KINDS];

	for (int i = 0; i < 2 * KINDS; i++)
		SYS(mlock2(at[i] = mapping(i / 2, PAGE), PAGE, i % 2 ? MLOCK_ONFAULT : 0)), before[i] = flags_of(at[i]);
	migration();
	for (int i = 0; i < 2 * KINDS; i++)
		has_flags(at[i], before[i]), CHECK(*at[i] == 'x');
}

CARRIED(rearranged)
{
	char *shared = mapping(SHARED, 2 * PAGE), *file = mapping(SHARED_FILE, 2 * PAGE), *moved = mapping(PRIVATE, PAGE), *heap = sbrk(3 * PAGE + 5);
	char *alias = (char *)SYS(mremap(shared + PAGE, 0, PAGE, MREMAP_MAYMOVE)), *to = (char *)SYS(mremap(moved, PAGE, PAGE, MREMAP_MAYMOVE | MREMAP_DONTUNMAP, NULL));

	file[PAGE] = 'y', SYS(remap_file_pages(file, PAGE, 0, 1, 0)), heap[3 * PAGE] = 'h';
	STAYS(syscall(SYS_brk, 0));
	shared[PAGE] = 'a', file[PAGE + 1] = 'b';
	CHECK(*alias == 'a' && file[0] == 'y' && file[1] == 'b' && !*moved && *to == 'x' && heap[3 * PAGE] == 'h');
	((char *)SYS(sbrk(PAGE)))[PAGE - 1] = 1;
}

CARRIED(odd_backings)
{
	int fd = SYS(memfd_create("m", 0)), id = SYS(shmget(IPC_PRIVATE, PAGE, 0600 | SHM_NORESERVE));
	char *zero = (char *)SYS(mmap(NULL, PAGE, RW, MAP_PRIVATE, SYS(open("/dev/zero", O_RDWR)), 0)), *beyond = (char *)SYS(mmap(NULL, 3 * PAGE, RW, MAP_SHARED, fd, PAGE));
	char *part = (char *)SYS(mmap(NULL, 3 * PAGE, RW, MAP_SHARED | MAP_ANONYMOUS, -1, 0)), *segment = (char *)SYS(shmat(id, NULL, SHM_RDONLY));

	*zero = 1, part[PAGE] = 2, part[2 * PAGE] = 3, SYS(munmap(part, PAGE)), SYS(munmap(part + 2 * PAGE, PAGE));
	migration();
	CHECK(*zero == 1 && !lseek(fd, 0, SEEK_END) && pwrite(fd, "x", 1, PAGE) == 1 && *beyond == 'x' && part[PAGE] == 2);
	FAILS(EACCES, mprotect(segment, PAGE, RW));
}

CARRIED(all_sealed)
{
	char line[512], *start, *end;
	FILE *f = fopen("/proc/self/maps", "r");

	while (fgets(line, sizeof line, f))
		if (sscanf(line, "%p-%p", &start, &end) == 2 && !strstr(line, "[vsyscall]"))
			IF_PRESENT(syscall(462 /* mseal */, start, end - start, 0));
	fclose(f);
	migration();
	FAILS(EPERM, mprotect((void *)((long)line & -PAGE), PAGE, RW));
}

CARRIED(policies)
{
	const int modes[] = {
		MPOL_LOCAL, MPOL_PREFERRED_MANY, 6 /* MPOL_WEIGHTED_INTERLEAVE */,
		MPOL_BIND | MPOL_F_STATIC_NODES, MPOL_INTERLEAVE | MPOL_F_RELATIVE_NODES, MPOL_BIND | MPOL_F_NUMA_BALANCING,
	};
	char *at[12];
	int before[12], now;

	for (int i = 0; i < 12; i++) {
		at[i] = (char *)SYS(mmap(NULL, PAGE, RW, (i % 2 ? MAP_SHARED : MAP_PRIVATE) | MAP_ANONYMOUS, -1, 0)), *at[i] = 1;
		syscall(SYS_mbind, at[i], PAGE, modes[i / 2], &(long){ i / 2 ? 1 : 0 }, 2, 0);
		IF_PRESENT(syscall(SYS_get_mempolicy, &before[i], NULL, 0, at[i], MPOL_F_ADDR));
	}
	migration();
	for (int i = 0; i < 12; i++)
		CHECK(!syscall(SYS_get_mempolicy, &now, NULL, 0, at[i], MPOL_F_ADDR) && now == before[i]);
}

CARRIED(memory_map)
{
	char *text = mapping(PRIVATE, PAGE), shown[64];
	long vector[] = { AT_PAGESZ, 77, AT_NULL, 0 }, at = (long)text, heap = (long)sbrk(0);
	struct prctl_mm_map map = { at, at + 1, at + 2, at + 3, heap, heap, at + 4, at, at + 6, at + 6, at + 10, (void *)vector, sizeof vector, -1 };

	memcpy(text, "title\0A=b", 10), SYS(prctl(PR_SET_MM, PR_SET_MM_MAP, &map, sizeof map, 0));
	migration();
	CHECK(read(SYS(open("/proc/self/cmdline", O_RDONLY)), shown, 64) == 6 && !strcmp(shown, "title"));
	CHECK(read(SYS(open("/proc/self/environ", O_RDONLY)), shown, 64) == 4 && !strcmp(shown, "A=b"));
	CHECK(read(SYS(open("/proc/self/auxv", O_RDONLY)), shown, 64) == sizeof vector && !memcmp(shown, vector, sizeof vector));
}

/* Returns the address of the vDSO, and unmaps it and its data if told to. */
static char *vdso(int unmap)
{
	char line[512], *start, *end, *found = NULL;
	FILE *f = fopen("/proc/self/maps", "r");

	while (fgets(line, sizeof line, f))
		if (sscanf(line, "%p-%p", &start, &end) == 2 && (strstr(line, "[vdso") || strstr(line, "[vvar"))) {
			found = strstr(line, "[vdso") ? start : found;
			if (unmap)
				SYS(munmap(start, end - start));
		}
	return fclose(f), found;
}

CARRIED(new_vdso)
{
	vdso(1), SYS(syscall(SYS_arch_prctl, ARCH_MAP_VDSO_64, 0));
	migration();
	CHECK(!memcmp(vdso(0), "\177ELF\2", 5));
}

REFUSED(narrow_vdso, "mapping", "32-bit vDSO") { vdso(1); NEEDS(syscall(SYS_arch_prctl, ARCH_MAP_VDSO_32, 0)); }
REFUSED(huge_mapping, "mapping", "MAP_HUGETLB") { NEEDS(mmap(NULL, 2 << 20, RW, MAP_PRIVATE | MAP_ANONYMOUS | MAP_HUGETLB | MAP_NORESERVE, -1, 0)); }
/* Nothing is mapped there, so it could harm no page. A kernel without the feature says EINVAL. */
DENIED(poison) { CHECK(madvise((void *)PAGE, PAGE, MADV_HWPOISON) == -1 && (errno == EPERM || errno == EINVAL)); }

REFUSED(secret_memory, "descriptor", "memfd_secret") { NEEDS(syscall(SYS_memfd_secret, 0)); }
REFUSED(mapping_after_a_seal, "mapping", "sealed against writing")
{
	int fd = SYS(memfd_create("sealed", MFD_ALLOW_SEALING));

	SYS(ftruncate(fd, PAGE)), SYS(fcntl(fd, F_ADD_SEALS, F_SEAL_FUTURE_WRITE));
	SYS(mmap(NULL, PAGE, PROT_READ, MAP_SHARED, fd, 0));
}

REFUSED(huge_memfd, "descriptor", "huge pages") { NEEDS(memfd_create("huge", MFD_HUGETLB)); }
REFUSED(shadow_stack, "mapping", "shadow stack") { NEEDS(syscall(453, 0, PAGE, 0)); }
