#include "case.h"

/* CRIU works by traps, which reset an ignored SIGTRAP. */
CASE(ignored_sigtrap)
{
	struct sigaction action = {.sa_handler = SIG_IGN, .sa_flags = SA_RESTART};
	int words[2], status;
	pid_t blocked, stopped;
	char byte;

	SYS(sigaction(SIGTRAP, &action, NULL));
	SYS(pipe(words));
	if (!(blocked = SYS(fork())))
		_exit(read(words[0], &byte, 1) != 1 || raise(SIGTRAP));
	if (!(stopped = SYS(fork())))
		_exit(raise(SIGSTOP) || raise(SIGTRAP));
	CHECK(waitpid(stopped, &status, WUNTRACED) == stopped);
	migration();
	SYS(sigaction(SIGTRAP, NULL, &action));
	CHECK(action.sa_handler == SIG_IGN && action.sa_flags & SA_RESTART);
	CHECK(!waitpid(stopped, &status, WNOHANG));
	put(words[1], ".");
	SYS(kill(stopped, SIGCONT));
	CHECK(waitpid(blocked, &status, 0) == blocked && !status);
	CHECK(waitpid(stopped, &status, 0) == stopped && !status);
}
