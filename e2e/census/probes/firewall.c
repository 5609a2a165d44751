#include "probe.h"

#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_acct.h>
#include <linux/netfilter/nfnetlink_cthelper.h>
#include <linux/netfilter/nfnetlink_cttimeout.h>
#include <linux/netlink.h>

/* Sends attributes to a subsystem, and returns its answer as a system call does. */
static int create(int subsystem, int command, const char *attributes, size_t size)
{
	struct { struct nlmsghdr header; struct nfgenmsg family; char rest[200]; } m = {
		{ NLMSG_LENGTH(sizeof m.family + size), subsystem << 8 | command, NLM_F_REQUEST | NLM_F_CREATE | NLM_F_ACK }
	};
	int fd = SYS(socket(AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER));

	memcpy(m.rest, attributes, size);
	SYS(write(fd, &m, m.header.nlmsg_len));
	SYS(read(fd, &m, sizeof m));
	close(fd);
	return (errno = -*(int *)NLMSG_DATA(&m.header)) ? -1 : 0;
}
#define CREATE(subsystem, command, attributes) create(subsystem, command, attributes, sizeof attributes - 1)
#define NAME "\x08\0\1\0own\0"

REFUSED(accounting, "network", "nfacct counters") { SYS(CREATE(NFNL_SUBSYS_ACCT, NFNL_MSG_ACCT_NEW, NAME)); }

REFUSED(timeout_policy, "network", "timeout policies")
{
	/* For IPv4 and UDP, with one timeout. */
	SYS(CREATE(NFNL_SUBSYS_CTNETLINK_TIMEOUT, IPCTNL_MSG_TIMEOUT_NEW, NAME "\6\0\2\0\0\2\0\0" "\5\0\3\0\x11\0\0\0" "\x0c\0\4\x80\x08\0\1\0\0\0\0\x09"));
}

REFUSED(expectation, "firewall", "expects a related connection")
{
	CHECK(!system("nft 'table ip helped { ct helper ftp { type \"ftp\" protocol tcp; };"
		      " chain out { type filter hook output priority 0; tcp dport 21 ct helper set \"ftp\"; }; }'"));
	int listener = bound(SOCK_STREAM, "127.0.0.1", 21), client = connected(SOCK_STREAM, "127.0.0.1", 21), server = accepted(listener);
	put(client, "USER a\r\n");
	CHECK(got(server, "USER a\r\n"));
	put(client, "PORT 127,0,0,1,30,1\r\n");
}

DENIED(global_tables)
{
	CHECK(CREATE(NFNL_SUBSYS_CTHELPER, NFNL_MSG_CTHELPER_NEW, NAME) && (errno == EPERM || errno == EINVAL)); /* the latter if the kernel lacks it */
	FAILS(EPERM, CREATE(NFNL_SUBSYS_OSF, 0 /* add */, ""));
}
