/* Attributes that Debian 12's ip lacks. A kernel that lacks them ignores them. */
#include "probe.h"

#include <linux/fib_rules.h>
#include <linux/rtnetlink.h>
#include <sys/syscall.h>

struct request { struct nlmsghdr header; char rest[1000]; };

static struct request request(int type, int flags, const void *header, size_t size)
{
	struct request r = { { NLMSG_LENGTH(size), type, NLM_F_REQUEST | flags } };

	memcpy(r.rest, header, size);
	return r;
}

static void add(struct request *r, int type, const void *value, size_t size)
{
	struct rtattr *a = (void *)((char *)r + r->header.nlmsg_len);

	*a = (struct rtattr){ RTA_LENGTH(size), type };
	memcpy(RTA_DATA(a), value, size);
	r->header.nlmsg_len += RTA_SPACE(size);
}
#define ADD(r, type, ctype, ...) add(&r, type, &(ctype){ __VA_ARGS__ }, sizeof(ctype))

/* The first part of the kernel's answer, which lasts until the next call. */
static struct nlmsghdr *ask(struct request r, int *size)
{
	static char answer[32768];
	int fd = SYS(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE));

	SYS(write(fd, &r, r.header.nlmsg_len));
	*size = SYS(read(fd, answer, sizeof answer));
	close(fd);
	return (void *)answer;
}

static void set(struct request r)
{
	int size;

	r.header.nlmsg_flags |= NLM_F_ACK;
	CHECK(!(errno = -*(int *)NLMSG_DATA(ask(r, &size))));
}

/* Some object of a dump has an attribute with this value. */
static int has(struct request dump, int type, const void *value, size_t length)
{
	struct request wanted = request(0, 0, "", 0);
	int size;

	add(&wanted, type, value, length);
	struct nlmsghdr *answer = ask(dump, &size);
	return memmem(answer, size, wanted.rest, RTA_LENGTH(length)) != NULL;
}
#define HAS(dump, type, ctype, ...) has(dump, type, &(ctype){ __VA_ARGS__ }, sizeof(ctype))

CARRIED(newer_rule_selectors)
{
	enum { DSCP = 25, FLOWLABEL, FLOWLABEL_MASK, SPORT_MASK, DPORT_MASK, DSCP_MASK };
	struct fib_rule_hdr rule = { .family = AF_INET6, .table = 7, .action = FR_ACT_TO_TBL };
	struct request r = request(RTM_NEWRULE, NLM_F_CREATE, &rule, sizeof rule), dump = request(RTM_GETRULE, NLM_F_DUMP, &rule, sizeof rule);

	ADD(r, FRA_PRIORITY, int, 200), ADD(r, DSCP, char, 0x28), ADD(r, DSCP_MASK, char, 0x38);
	ADD(r, FLOWLABEL, int, htonl(0x100)), ADD(r, FLOWLABEL_MASK, int, htonl(0xf00));
	ADD(r, FRA_SPORT_RANGE, struct fib_rule_port_range, 0x100, 0x100), ADD(r, SPORT_MASK, short, 0x0f00);
	ADD(r, FRA_DPORT_RANGE, struct fib_rule_port_range, 0x10, 0x10), ADD(r, DPORT_MASK, short, 0x00f0);
	set(r);
#define FOUND (HAS(dump, DSCP, char, 0x28) + HAS(dump, DSCP_MASK, char, 0x38) + HAS(dump, FLOWLABEL, int, htonl(0x100)) + \
	       HAS(dump, FLOWLABEL_MASK, int, htonl(0xf00)) + HAS(dump, SPORT_MASK, short, 0x0f00) + HAS(dump, DPORT_MASK, short, 0x00f0))
	int before = FOUND;
	CHECK(HAS(dump, FRA_PRIORITY, int, 200));
	migration();
	CHECK(FOUND == before);
}

CARRIED(newer_link_attributes)
{
	enum { GSO_IPV4_MAX_SIZE = 63, GRO_IPV4_MAX_SIZE, RARE = IFF_DEBUG | IFF_PORTSEL | IFF_AUTOMEDIA };
	struct ifinfomsg link = { .ifi_index = if_nametoindex("eth0"), .ifi_flags = RARE, .ifi_change = RARE };
	struct request r = request(RTM_SETLINK, 0, &link, sizeof link), get = request(RTM_GETLINK, 0, &link, sizeof link);
	int size;

	ADD(r, GSO_IPV4_MAX_SIZE, int, 20000), ADD(r, GRO_IPV4_MAX_SIZE, int, 21000);
	set(r);
	int before = HAS(get, GSO_IPV4_MAX_SIZE, int, 20000) + HAS(get, GRO_IPV4_MAX_SIZE, int, 21000);
	migration();
	CHECK(HAS(get, GSO_IPV4_MAX_SIZE, int, 20000) + HAS(get, GRO_IPV4_MAX_SIZE, int, 21000) == before);
	CHECK((((struct ifinfomsg *)NLMSG_DATA(ask(get, &size)))->ifi_flags & RARE) == RARE);
}

CARRIED(address_protocol)
{
	struct ifaddrmsg address = { .ifa_family = AF_INET, .ifa_prefixlen = 32, .ifa_index = 1 };
	struct request r = request(RTM_NEWADDR, NLM_F_CREATE, &address, sizeof address);

	ADD(r, IFA_LOCAL, int, inet_addr("192.0.2.250")), ADD(r, IFA_PROTO, char, 99);
	set(r);
	migration();
	CHECK(HAS(request(RTM_GETADDR, NLM_F_DUMP, &address, sizeof address), IFA_PROTO, char, 99));
}

CARRIED(validated_neighbour)
{
	enum { VALIDATED = 4 };
	struct ndmsg neighbour = { .ndm_family = AF_INET, .ndm_ifindex = if_nametoindex("eth0"), .ndm_state = NUD_STALE };
	struct request r = request(RTM_NEWNEIGH, NLM_F_CREATE, &neighbour, sizeof neighbour);
	int size;

	ADD(r, NDA_DST, int, inet_addr("10.77.250.250")), add(&r, NDA_LLADDR, "\2\0\0\0\0\1", 6), ADD(r, NDA_FLAGS_EXT, int, VALIDATED);
	r.header.nlmsg_flags |= NLM_F_ACK;
	int known = !*(int *)NLMSG_DATA(ask(r, &size));
	migration();
	CHECK(HAS(request(RTM_GETNEIGH, NLM_F_DUMP, &neighbour, sizeof neighbour), NDA_FLAGS_EXT, int, VALIDATED) == known);
}

DENIED(xdp) { CHECK(syscall(SYS_bpf, 0, NULL, 0) == -1 && (errno == EPERM || errno == ENOSYS)); }
