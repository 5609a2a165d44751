/* A counter that asks CPUID once, as libraries do, and from then on uses BMI2 if it has found it. It notes its choice in /chosen.
 * With an argument it only runs that instruction, whatever CPUID says. */
#include <cpuid.h>
#include <stdio.h>

static unsigned through_bmi2(unsigned n)
{
	__asm__ volatile("pdep %1, %0, %0" : "+r"(n) : "r"(~0u));
	return n;
}

int main(int argc, char **argv)
{
	if (argc > 1)
		return through_bmi2(1) != 1;

	unsigned eax, ebx, ecx, edx;
	int has_bmi2 = __get_cpuid_count(7, 0, &eax, &ebx, &ecx, &edx) && ebx & bit_BMI2;
	FILE *note = fopen("/chosen", "w");
	if (!note || fputs(has_bmi2 ? "bmi2" : "plain", note) < 0 || fclose(note))
		return 1;

	char line[256];
	for (unsigned n = 1; fgets(line, sizeof line, stdin); n++) {
		printf(":%u\n", has_bmi2 ? through_bmi2(n) : n);
		fflush(stdout);
	}
	return 0;
}
