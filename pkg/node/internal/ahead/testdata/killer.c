/* killer PID N traces a CRIU, and kills it before its Nth system call. It prints the requests of ptrace until then, and fails with 1 after a detach. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <linux/ptrace.h>

int main(int argc, char **argv)
{
	int pid = atoi(argv[1]), left = atoi(argv[2]), status;
	struct ptrace_syscall_info call;

	if (ptrace(PTRACE_SEIZE, pid, 0, PTRACE_O_TRACESYSGOOD) || ptrace(PTRACE_INTERRUPT, pid, 0, 0) || wait(&status) != pid)
		return 2;
	putchar('\n'), fflush(stdout);
	for (long signal = 0; !ptrace(PTRACE_SYSCALL, pid, 0, signal) && wait(&status) == pid;) {
		signal = WSTOPSIG(status) == (SIGTRAP | 0x80) ? 0 : WSTOPSIG(status);
		if (signal || ptrace(PTRACE_GET_SYSCALL_INFO, pid, sizeof call, &call) < 0 || call.op != PTRACE_SYSCALL_INFO_ENTRY)
			continue;
		if (!left--)
			return kill(pid, SIGKILL) ? 2 : 0;
		if (call.entry.nr != SYS_ptrace)
			continue;
		printf("%llu\n", call.entry.args[0]);
		if (call.entry.args[0] == PTRACE_SEIZE && call.entry.args[3] != PTRACE_O_TRACESYSGOOD)
			return 3;
		if (call.entry.args[0] == PTRACE_DETACH)
			return 1;
	}
	return 2;
}
