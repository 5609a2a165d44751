/* These share a container with the shell cases. */
#include "case.h"

CASE(translated_connection)
{
	CHECK(system("nft 'table inet translate {"
		     " chain out { type nat hook output priority -100; tcp dport 7010 redirect to 7011; };"
		     " chain post { type nat hook postrouting priority 100; tcp dport 7011 snat ip to 127.0.0.9; };"
		     " chain in { type filter hook input priority 0; tcp sport 7010 ct state != established drop; }; }'") == 0);
	int listener = bound(SOCK_STREAM, "::", 7011);
	int client4 = connected(SOCK_STREAM, "127.0.0.1", 7010), server4 = accepted(listener);
	int client6 = connected(SOCK_STREAM, "::1", 7010), server6 = accepted(listener);
	int waiting = connected(SOCK_STREAM, "127.0.0.1", 7010);
	migration();
	put(server4, "four"), put(server6, "six"), put(accepted(listener), "late");
	CHECK(got(client4, "four") && got(client6, "six") && got(waiting, "late"));
}
