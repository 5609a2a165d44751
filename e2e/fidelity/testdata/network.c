/* These share a container with the shell cases. */
#include "case.h"

#include <linux/rtnetlink.h>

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

/* Like systemd-networkd, it waits to hear that an address is usable. Duplicate address detection takes 3 s here. */
FIXTURE(tentative_address)
{
	struct sockaddr_nl groups = {.nl_family = AF_NETLINK, .nl_groups = RTMGRP_IPV6_IFADDR};
	struct { struct nlmsghdr header; struct ifaddrmsg address; char rest[1000]; } message = {0};
	int route = SYS(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE)), heard[2];

	SYS(pipe(heard));
	SYS(bind(route, (struct sockaddr *)&groups, sizeof(groups)));
	if (!SYS(fork()))
		for (;;) {
			SYS(read(route, &message, sizeof(message)));
			if (message.address.ifa_prefixlen == 77 && !(message.address.ifa_flags & IFA_F_TENTATIVE))
				put(heard[1], ".");
		}
	CHECK(!system("cd /proc/sys/net/ipv6/conf/eth0 && echo 3 >dad_transmits && echo 0 >router_solicitation_delay && /tools/ip addr add 2001:db8:77::1/77 dev eth0"));
	migration();
	CHECK(events(heard[0]) & POLLIN);
}
