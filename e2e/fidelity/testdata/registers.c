/* The registers of threads. */
#include "case.h"
#include <pthread.h>
#include <sys/syscall.h>
#include <time.h>

#ifdef __x86_64__
/* Sleeps without the C library, which would use the registers, until /migrated exists. */
#define AWAIT \
	"movl $1, (%[ready])\n" \
	"1: mov %[sleep], %%eax; mov %[time], %%rdi; xor %%esi, %%esi; syscall\n" \
	"mov %[access], %%eax; mov %[path], %%rdi; xor %%esi, %%esi; syscall; test %%eax, %%eax; jnz 1b\n"
#define OPERANDS \
	: : [in] "r"(in), [out] "r"(out), [ready] "r"(ready), [time] "r"(&time), [path] "r"("/migrated"), [sleep] "i"(SYS_nanosleep), [access] "i"(SYS_access) \
	: "rax", "rdi", "rsi", "rcx", "r11", "xmm7", "memory"

static void *hold_vectors(void *ready)
{
	struct timespec time = { .tv_nsec = 50000000 };
	unsigned char in[136], out[136];

	for (size_t i = 0; i < sizeof in; i++)
		out[i] = in[i] = i + 1;
	if (__builtin_cpu_supports("avx512bw"))
		asm volatile("vmovdqu64 (%[in]), %%zmm7; vmovdqu64 64(%[in]), %%zmm31; kmovq 128(%[in]), %%k5\n" AWAIT
			     "vmovdqu64 %%zmm7, (%[out]); vmovdqu64 %%zmm31, 64(%[out]); kmovq %%k5, 128(%[out])" OPERANDS);
	else
		asm volatile("vmovdqu (%[in]), %%ymm7\n" AWAIT "vmovdqu %%ymm7, (%[out])" OPERANDS);
	CHECK(!memcmp(in, out, sizeof in));
	return NULL;
}

/* A leader leaves a dump in another way than its threads, and in yet another if it is alone. */
FIXTURE(vector_registers)
{
	volatile int *ready = (void *)SYS(mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_ANONYMOUS | MAP_SHARED, -1, 0));
	int status;

	for (int threads = 0; threads < 2; threads++) {
		pthread_t thread;

		if (SYS(fork()))
			continue;
		CHECK(!threads || !pthread_create(&thread, NULL, hold_vectors, (void *)&ready[2]));
		hold_vectors((void *)&ready[threads]);
		CHECK(!threads || !pthread_join(thread, NULL));
		_exit(0);
	}
	while (!ready[0] || !ready[1] || !ready[2])
		usleep(1000);
	migration();
	while (wait(&status) > 0)
		CHECK(status == 0);
}
#endif
