#include "probe.h"
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/net_tstamp.h>
#include <linux/netfilter_bridge/ebtables.h>
#include <linux/netlink.h>
#include <linux/xfrm.h>
#include <netinet/udp.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#define COUNT(array) (int)(sizeof array / sizeof *array)
#define SET(fd, level, name, ...) ({ __auto_type value = __VA_ARGS__; SYS(setsockopt(fd, level, name, &value, sizeof value)); })

enum { UDP4, UDP6, LISTENER4, LISTENER6, CLIENT4, CLIENT6, UNCONNECTED, RAW4, RAW6, PAIR, DATAGRAMS, NETLINK, PACKET, KINDS };

static int make(int kind)
{
	static int server[2];
	int six = kind == UDP6 || kind == LISTENER6 || kind == CLIENT6, pair[2];
	const char *host = six ? "::1" : "127.0.0.1";

	switch (kind) {
	case UDP4: case UDP6: return SYS(socket(six ? AF_INET6 : AF_INET, SOCK_DGRAM, 0));
	case LISTENER4: case LISTENER6: return bound(SOCK_STREAM, host, 0);
	case UNCONNECTED: return SYS(socket(AF_INET, SOCK_STREAM, 0));
	case RAW4: return SYS(socket(AF_INET, SOCK_RAW, 253));
	case RAW6: return SYS(socket(AF_INET6, SOCK_RAW, 253));
	case PAIR: return SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair)), pair[0];
	case DATAGRAMS: return SYS(socket(AF_UNIX, SOCK_DGRAM, 0));
	case NETLINK: return SYS(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE));
	case PACKET: return SYS(socket(AF_PACKET, SOCK_RAW, 0));
	}
	server[six] = server[six] ?: bound(SOCK_STREAM, host, 0);
	int client = connected(SOCK_STREAM, host, port_of(server[six]));
	return accepted(server[six]), client;
}

/* Those with another verdict or another probe, and those that cannot be read without a change. */
static int is_apart(int kind, int level, int name)
{
	int connection = kind == CLIENT4 || kind == CLIENT6;

	switch (level) {
	case SOL_SOCKET:
		return (name == SO_PEEK_OFF && kind >= LISTENER4 && kind <= UNCONNECTED) || name == SO_ERROR || name == SO_INCOMING_CPU ||
		       name == SO_RESERVE_MEM || name == 77 /* SO_PEERPIDFD */ || name == SO_MEMINFO || name == SO_BINDTODEVICE;
	case SOL_IP: return name == IP_ROUTER_ALERT || name >= 64 || (connection && name == IP_MULTICAST_TTL);
	case SOL_IPV6: return name == IPV6_ROUTER_ALERT || name == IPV6_ADDRFORM || name == 64 || name == 65;
	case SOL_UDP: return name == UDP_ENCAP || name == UDP_CORK;
	case SOL_TCP:
		return name == TCP_REPAIR || name == TCP_QUICKACK || name == TCP_INFO || name == TCP_TIMESTAMP ||
		       (connection && (name == TCP_MAXSEG || name == TCP_WINDOW_CLAMP));
	}
	return name == PACKET_STATISTICS;
}

struct setting { int fd, kind, level, name; socklen_t size; char value[64]; };

static int read_setting(struct setting *s)
{
	memset(s->value, 0, sizeof s->value), s->size = sizeof s->value;
	return !getsockopt(s->fd, s->level, s->name, s->value, &s->size);
}

/* Tries whether any value makes a difference. */
static int change(struct setting *s)
{
	static const int values[][4] = { { 1 }, { 0 }, { 2 }, { 8 }, { 2000 }, { 20000 }, { 1, 0, 2000 }, { 1, 5 }, { 40000 | 40100 << 16 }, { 1 << 24 } };
	static const int sizes[] = { 4, 8, 16 };
	struct setting before = *s;

	if (!read_setting(&before))
		return 0;
	for (int v = 0; v < COUNT(values); v++)
		for (int i = 0; i < COUNT(sizes); i++)
			if (!setsockopt(s->fd, s->level, s->name, values[v], sizes[i]) && read_setting(s) && memcmp(s->value, before.value, sizeof s->value))
				return 1;
	return 0;
}

/* It knows no list: each number that the kernel lets it set and read gets a socket of each kind to itself. */
CARRIED(every_option)
{
	static const int levels[] = { SOL_SOCKET, SOL_IP, SOL_IPV6, SOL_TCP, SOL_UDP, SOL_RAW, SOL_NETLINK, SOL_PACKET };
	static struct setting all[4096];
	struct rlimit files;
	int count = 0, lost = 0;

	SYS(getrlimit(RLIMIT_NOFILE, &files)), files.rlim_cur = files.rlim_max, SYS(setrlimit(RLIMIT_NOFILE, &files));
	for (int kind = 0; kind < KINDS; kind++) {
		int fd = make(kind);

		for (int l = 0; l < COUNT(levels); l++)
			for (int name = 1; name < 128; name++) {
				all[count] = (struct setting){ fd, kind, levels[l], name };
				if (!is_apart(kind, levels[l], name) && change(&all[count]))
					count++, fd = make(kind);
			}
	}
	CHECK(count > 700);
	migration();
	for (struct setting *s = all; s < all + count; s++) {
		struct setting now = *s;

		if (!read_setting(&now) || memcmp(now.value, s->value, sizeof now.value))
			lost++, dprintf(1, "kind %d, level %d, option %d: %d is now %d\n", s->kind, s->level, s->name, *(int *)s->value, *(int *)now.value);
	}
	CHECK(!lost);
}

static struct sock_filter drop_all = BPF_STMT(BPF_RET, 0);

/* The options that take more than a number. */
CARRIED(option_structures)
{
	static const char header[8] = { 0, 0, 1, 4 }, route[24] = { 0, 2, 4 }, filter[32] = { [0 ... 31] = -1 };
	int udp = make(UDP4), six = make(UDP6), listener = make(LISTENER4), filtered = make(UDP4);
	int icmp = SYS(socket(AF_INET, SOCK_RAW, IPPROTO_ICMP)), icmp6 = SYS(socket(AF_INET6, SOCK_RAW, IPPROTO_ICMPV6));
	struct { int fd, level, name; const void *value; socklen_t size; } all[] = {
		{ udp, SOL_IP, IP_OPTIONS, "\1\1\1\1", 4 }, { udp, SOL_IP, IP_MULTICAST_IF, "\177\0\0\1", 4 }, { udp, SOL_SOCKET, SO_BINDTODEVICE, "lo", 3 },
		{ six, SOL_IPV6, IPV6_RTHDR, route, sizeof route }, { listener, SOL_TCP, TCP_CONGESTION, "reno\0\0\0\0\0\0\0\0\0\0\0", 16 },
		{ listener, SOL_TCP, TCP_FASTOPEN_KEY, "0123456789abcdef", 16 }, { icmp, SOL_RAW, 1, filter, 4 }, { icmp6, SOL_ICMPV6, 1, filter, 32 },
		{ six, SOL_IPV6, IPV6_HOPOPTS, header, 8 }, { six, SOL_IPV6, IPV6_DSTOPTS, header, 8 }, { six, SOL_IPV6, IPV6_RTHDRDSTOPTS, header, 8 },
	};

	for (int i = 0; i < COUNT(all); i++)
		SYS(setsockopt(all[i].fd, all[i].level, all[i].name, all[i].value, all[i].size));
	SET(filtered, SOL_SOCKET, SO_ATTACH_FILTER, (struct sock_fprog){ 1, &drop_all });
	migration();
	for (int i = 0; i < COUNT(all); i++) {
		char now[64];

		SYS(getsockopt(all[i].fd, all[i].level, all[i].name, now, &(socklen_t){ all[i].size < 16 && all[i].level == SOL_SOCKET ? 16 : all[i].size }));
		CHECK(!memcmp(now, all[i].value, all[i].size));
	}
	SYS(setsockopt(filtered, SOL_SOCKET, SO_DETACH_FILTER, &(int){ 0 }, sizeof(int)));
}

/* Returns the value of a control message of the next message, or NULL. */
static void *received(int fd, int level, int type)
{
	static char control[256];
	struct msghdr m = { .msg_iov = &(struct iovec){ (char[1]){}, 1 }, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control };

	CHECK(events(fd) & POLLIN), SYS(recvmsg(fd, &m, 0));
	for (struct cmsghdr *c = CMSG_FIRSTHDR(&m); c; c = CMSG_NXTHDR(&m, c))
		if (c->cmsg_level == level && c->cmsg_type == type)
			return CMSG_DATA(c);
	return NULL;
}

/* Only their effect shows these. */
CARRIED(unreadable_options)
{
	enum { UNIX_INQ = 84 };
	static char large[1400];
	int small = make(UDP6), sticky = make(UDP6), by_index = make(UDP4), member = bound(SOCK_DGRAM, "0.0.0.0", 0), pair[2];
	struct address nobody = address("::1", 9), group = address("239.1.2.3", port_of(member)), link = address("fe80::1", 9);
	struct ip_mreqn loopback = { group.in.sin_addr, {}, if_nametoindex("lo") };

	set_option(small, SOL_IPV6, IPV6_MTU, 1280), set_option(small, SOL_IPV6, IPV6_DONTFRAG, 1);
	SET(sticky, SOL_IPV6, IPV6_PKTINFO, (struct in6_pktinfo){ .ipi6_ifindex = if_nametoindex("lo") });
	SET(by_index, SOL_IP, IP_MULTICAST_IF, loopback), SET(member, SOL_IP, IP_ADD_MEMBERSHIP, loopback);
	set_option(member, SOL_IP, IP_MULTICAST_ALL, 0);
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair));
	int tells = !setsockopt(pair[0], SOL_SOCKET, UNIX_INQ, &(int){ 1 }, sizeof(int));
	migration();
	FAILS(EMSGSIZE, sendto(small, large, sizeof large, 0, &nobody.any, nobody.size));
	FAILS(ENETUNREACH, sendto(sticky, "x", 1, 0, &link.any, link.size));
	SYS(sendto(by_index, "x", 1, 0, &group.any, group.size)), CHECK(got(member, "x"));
	put(pair[1], "xy"), CHECK(!tells || received(pair[0], SOL_SOCKET, UNIX_INQ));
}

CARRIED(datagram_headers)
{
	int four = bound(SOCK_DGRAM, "127.0.0.1", 0), six = bound(SOCK_DGRAM, "::1", 0), joined = bound(SOCK_DGRAM, "127.0.0.1", 0);
	int to_four = connected(SOCK_DGRAM, "127.0.0.1", port_of(four)), to_six = connected(SOCK_DGRAM, "::1", port_of(six));
	int segments = connected(SOCK_DGRAM, "127.0.0.1", port_of(joined));

	set_option(to_four, SOL_IP, IP_TTL, 7), set_option(to_four, SOL_IP, IP_TOS, 0x22), put(to_four, "1"), put(to_four, "2");
	set_option(to_six, SOL_IPV6, IPV6_UNICAST_HOPS, 8), set_option(to_six, SOL_IPV6, IPV6_TCLASS, 0x42), put(to_six, "1"), put(to_six, "2");
	set_option(joined, SOL_UDP, UDP_GRO, 1), set_option(segments, SOL_UDP, UDP_SEGMENT, 3), put(segments, "onetwo");
	migration();
	set_option(four, SOL_IP, IP_RECVTTL, 1), set_option(four, SOL_IP, IP_RECVTOS, 1);
	set_option(six, SOL_IPV6, IPV6_RECVHOPLIMIT, 1), set_option(six, SOL_IPV6, IPV6_RECVTCLASS, 1);
	CHECK(*(int *)received(four, SOL_IP, IP_TTL) == 7 && *(char *)received(four, SOL_IP, IP_TOS) == 0x22);
	CHECK(*(int *)received(six, SOL_IPV6, IPV6_HOPLIMIT) == 8 && *(int *)received(six, SOL_IPV6, IPV6_TCLASS) == 0x42);
	CHECK(got(joined, "one") && got(joined, "two"));
}

CARRIED(udp_error)
{
	int four = connected(SOCK_DGRAM, "127.0.0.1", 9), six = connected(SOCK_DGRAM, "::1", 9);

	put(four, "x"), put(six, "x");
	CHECK(events(four) == POLLERR && events(six) == POLLERR);
	migration();
	CHECK(get_option(four, SOL_SOCKET, SO_ERROR) == ECONNREFUSED && get_option(six, SOL_SOCKET, SO_ERROR) == ECONNREFUSED);
}

/* A connection has left its port to later ones. Linux 6.3 has what that needs. */
CARRIED(shared_local_port)
{
	enum { LOCAL_PORT_RANGE = 51 };
	int first = bound(SOCK_STREAM, "127.0.0.1", 0), second = bound(SOCK_STREAM, "127.0.0.1", 0);
	int port = port_of(connected(SOCK_STREAM, "127.0.0.1", port_of(first)));
	struct address to = address("127.0.0.1", port_of(second));

	accepted(first);
	migration();
	int later = make(UNCONNECTED);
	if (!setsockopt(later, SOL_IP, LOCAL_PORT_RANGE, &(unsigned){ (unsigned)port << 16 | port }, sizeof(unsigned)))
		SYS(connect(later, &to.any, to.size));
}

static int with_option(int kind, int level, int name, int value)
{
	int fd = make(kind);

	return set_option(fd, level, name, value), fd;
}

static int sharing(int port)
{
	struct address own = address("127.0.0.1", port);
	int fd = with_option(UDP4, SOL_SOCKET, SO_REUSEPORT, 1);

	return SYS(bind(fd, &own.any, own.size)), fd;
}

CARRIED(name_server_workers)
{
	struct pollfd workers[] = { { sharing(53), POLLIN }, { sharing(53), POLLIN } };

	migration();
	put(connected(SOCK_DGRAM, "127.0.0.1", 53), "query"), CHECK(poll(workers, 2, 10000) == 1);
}

REFUSED(udp_workers, "socket", "divides the UDP clients") { sharing(443), sharing(443); }
REFUSED(port_program, "socket", "SO_REUSEPORT program") { SET(sharing(444), SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, (struct sock_fprog){ 1, &drop_all }); }
REFUSED(repair_mode, "socket", "option 19 of level 6") { with_option(UNCONNECTED, SOL_TCP, TCP_REPAIR, 1); }
REFUSED(tcp_peek_offset, "socket", "option 42 of level 1") { NEEDS(setsockopt(make(CLIENT4), SOL_SOCKET, SO_PEEK_OFF, &(int){ 0 }, sizeof(int))); }
REFUSED(encapsulation, "socket", "option 100 of level 17") { with_option(UDP4, SOL_UDP, UDP_ENCAP, UDP_ENCAP_L2TPINUDP); }
REFUSED(router_alert, "socket", "option 5 of level 0") { with_option(RAW4, SOL_IP, IP_ROUTER_ALERT, 1); }
REFUSED(numbered_timestamps, "socket", "numbered timestamps") { with_option(CLIENT4, SOL_SOCKET, SO_TIMESTAMPING, SOF_TIMESTAMPING_OPT_ID); }
REFUSED(socket_policy, "socket", "IPsec policy") { SET(make(UDP4), SOL_IP, IP_XFRM_POLICY, (struct xfrm_userpolicy_info){ .sel.family = AF_INET, .dir = XFRM_POLICY_OUT }); }
REFUSED(md5_before_connect, "socket", "MD5 keys") { SET(make(UNCONNECTED), SOL_TCP, TCP_MD5SIG, (struct tcp_md5sig){ address("127.0.0.1", 0).storage, .tcpm_keylen = 1 }); }

REFUSED(anycast, "socket", "anycast")
{
	SET(make(UDP6), SOL_IPV6, IPV6_JOIN_ANYCAST, (struct ipv6_mreq){ address("fe80::a", 0).in6.sin6_addr, if_nametoindex("eth0") });
}

REFUSED(flow_label, "socket", "flow label")
{
	enum { MANAGER = 32, EXCLUSIVE = 1, CREATE = 1 };
	struct { struct in6_addr to; uint32_t label; uint8_t action, share; uint16_t flags, expires, linger; uint32_t unused; } request = { in6addr_loopback, htonl(7), 0, EXCLUSIVE, CREATE };

	SET(make(UDP6), SOL_IPV6, MANAGER, request);
}

REFUSED(saved_syn, "socket", "saved SYN")
{
	int listener = with_option(LISTENER4, SOL_TCP, TCP_SAVE_SYN, 1);

	connected(SOCK_STREAM, "127.0.0.1", port_of(listener)), accepted(listener);
}

REFUSED(zero_copy_sent, "socket", "MSG_ZEROCOPY") { SYS(send(with_option(CLIENT4, SOL_SOCKET, SO_ZEROCOPY, 1), "x", 1, MSG_ZEROCOPY)); }

REFUSED(error_queue, "socket-busy", "error queue")
{
	int fd = connected(SOCK_DGRAM, "127.0.0.1", port_of(bound(SOCK_DGRAM, "127.0.0.1", 0)));

	set_option(fd, SOL_SOCKET, SO_TIMESTAMPING, SOF_TIMESTAMPING_TX_SOFTWARE | SOF_TIMESTAMPING_SOFTWARE | SOF_TIMESTAMPING_OPT_TSONLY), put(fd, "x");
}

REFUSED(unfinished_datagram, "socket-busy", "MSG_MORE") { SYS(send(connected(SOCK_DGRAM, "127.0.0.1", 9), "x", 1, MSG_MORE)); }

static void send_to(int fd, const char *name)
{
	struct address to = address(name, 0);

	SYS(sendto(fd, "x", 1, 0, &to.any, to.size));
}

REFUSED(later_request, "socket-busy", "unread request")
{
	bound(SOCK_DGRAM, "@later", 0), send_to(make(DATAGRAMS), "@later"), send_to(bound(SOCK_DGRAM, "@asker", 0), "@later");
}

REFUSED(named_client, "socket-busy", "wrong return address")
{
	struct address to = address("@quiet", 0);

	bound(SOCK_DGRAM, "@quiet", 0), send_to(make(DATAGRAMS), "@quiet"), SYS(connect(bound(SOCK_DGRAM, "@client", 0), &to.any, to.size));
}

REFUSED(earlier_credentials, "socket-busy", "credentials")
{
	int fd = bound(SOCK_DGRAM, "@earlier", 0);

	set_option(fd, SOL_SOCKET, SO_PASSCRED, 1), send_to(make(DATAGRAMS), "@earlier"), set_option(fd, SOL_SOCKET, SO_PASSCRED, 0);
}

REFUSED(later_empty_message, "socket-busy", "empty message")
{
	int pair[2];

	SYS(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair)), put(pair[0], "x"), put(pair[0], ""), put(pair[0], "y"), close(pair[0]);
}

/* Sends a descriptor with size bytes, behind another message. Returns the sender. */
static int send_behind(int type, int size, int fd)
{
	struct { struct cmsghdr head; int fd; } control = { { CMSG_LEN(sizeof fd), SOL_SOCKET, SCM_RIGHTS }, fd };
	int pair[2];

	SYS(socketpair(AF_UNIX, type, 0, pair)), put(pair[0], "first");
	SYS(sendmsg(pair[0], &(struct msghdr){ .msg_iov = &(struct iovec){ "x", size }, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control }, 0));
	close(fd);
	return pair[0];
}

static void send_second(int fd) { send_behind(SOCK_DGRAM, 1, fd); }

REFUSED(descriptor_behind_data, "socket-busy", "behind other data") { send_behind(SOCK_STREAM, 1, SYS(creat("file", 0600))); }

REFUSED(flock_in_empty_message, "socket-busy", "beyond")
{
	int fd = SYS(creat("beyond", 0600));

	SYS(flock(fd, LOCK_EX)), send_behind(SOCK_SEQPACKET, 0, fd);
}

REFUSED(covered_file_in_flight, "socket-busy", "which no path leads to")
{
	SYS(mkdir("d", 0700)), send_second(SYS(creat("d/file", 0600)));
	SYS(mount("cover", "d", "tmpfs", 0, NULL)), SYS(creat("d/file", 0600));
}

REFUSED(multicast_device_gone, "socket", "cannot be set again")
{
	int fd = make(UDP4);

	SYS(system("/tools/ip link add gone type veth"));
	SET(fd, SOL_IP, IP_MULTICAST_IF, ((struct ip_mreqn){ .imr_ifindex = if_nametoindex("gone") }));
	CHECK(!system("/tools/ip link del gone"));
}

CARRIED(link_local_address_gone)
{
	int fd = make(UDP4), in = bound(SOCK_DGRAM, "0.0.0.0", 0);
	struct in_addr chosen = { inet_addr("169.254.7.8") }, after;

	CHECK(!system("/tools/ip addr add 169.254.7.7/32 dev eth0 && /tools/ip addr add 169.254.7.8/32 dev eth0"));
	SET(fd, SOL_IP, IP_MULTICAST_IF, chosen), put(connected(SOCK_DGRAM, "169.254.7.7", port_of(in)), "unread");
	CHECK(!system("/tools/ip addr del 169.254.7.8/32 dev eth0"));
	migration();
	SYS(getsockopt(fd, SOL_IP, IP_MULTICAST_IF, &after, &(socklen_t){ sizeof after }));
	CHECK(after.s_addr == chosen.s_addr && got(in, "unread"));
}

CARRIED(socket_creator)
{
	int in = bound(SOCK_DGRAM, "127.0.0.99", 99), own, others;

	CHECK(!system("nft 'add table inet creators; add chain inet creators out { type filter hook output priority 0; };"
		      "add rule inet creators out ip daddr 127.0.0.99 meta skuid != 99 drop; add rule inet creators out ip daddr 127.0.0.99 meta skgid != 98 drop'"));
	others = connected(SOCK_DGRAM, "127.0.0.99", 99);
	SYS(setgid(98)), SYS(setuid(99));
	own = connected(SOCK_DGRAM, "127.0.0.99", 99);
	migration();
	FAILS(EPERM, write(others, "root", 4));
	put(own, "user"), CHECK(got(in, "user"));
}

REFUSED(connection_in_flight, "socket-busy", "descriptor of a socket") { send_second(make(PAIR)); }

REFUSED(lock_in_flight, "socket-busy", "the locked file")
{
	int fd = SYS(creat("file", 0600));

	SYS(fcntl(fd, F_OFD_SETLK, &(struct flock){ F_WRLCK })), send_second(fd);
}

CARRIED(flock_in_flight)
{
	int fd = SYS(creat("file", 0600));

	SYS(flock(fd, LOCK_EX)), send_second(fd);
	migration();
	FAILS(EWOULDBLOCK, flock(SYS(open("file", O_RDONLY)), LOCK_SH | LOCK_NB));
}

/* Sends a command to a subsystem of the firewall, about its group or queue 2. */
static int registered(int subsystem, int type, const void *attributes, int size)
{
	struct { struct nlmsghdr head; uint8_t family, version; uint16_t number; char attributes[32]; } m = { { 20 + size, subsystem << 8 | type, NLM_F_REQUEST }, .number = htons(2) };
	int fd = SYS(socket(AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER));

	memcpy(m.attributes, attributes, size), SYS(send(fd, &m, 20 + size, 0));
	return fd;
}

REFUSED(firewall_queue, "socket", "NFQUEUE") { registered(3, 2, "\10\0\1\0\1\0\0\0", 8); }

/* The group collects three packets, for a long time. */
CARRIED(firewall_log)
{
	int group = registered(4, 1, "\5\0\1\0\1\0\0\0" "\10\0\5\0\0\0\0\3" "\10\0\4\0\0\0\17\0", 24), out = connected(SOCK_DGRAM, "127.0.0.1", 23);
	char messages[8192];

	CHECK(!system("nft 'table ip logged { chain in { type filter hook input priority 0; udp dport 23 log group 2 drop; }; }'"));
	migration();
	put(out, "1"), put(out, "2");
	FAILS(EAGAIN, recv(group, messages, sizeof messages, MSG_DONTWAIT));
	put(out, "3"), CHECK(recv(group, messages, sizeof messages, MSG_DONTWAIT) > 20);
}

/* Leaving fails for a socket that is no member, and unblocking for one that has not blocked. */
CARRIED(memberships)
{
	int four = make(UDP4), six = make(UDP6), packet = make(PACKET), lo = if_nametoindex("lo"), netlink = make(NETLINK), groups = 0;
	struct in_addr own = address("127.0.0.1", 0).in.sin_addr, source = address("192.0.2.1", 0).in.sin_addr;
	struct ip_mreq_source all = { address("239.1.1.1", 0).in.sin_addr, own, source }, one = { address("232.1.1.1", 0).in.sin_addr, own, source };
	struct ipv6_mreq all6 = { address("ff15::1", 0).in6.sin6_addr, lo };
	struct group_source_req blocked6 = { lo, address("ff15::1", 0).storage, address("2001:db8::1", 0).storage };

	SET(four, SOL_IP, IP_ADD_MEMBERSHIP, (struct ip_mreq){ all.imr_multiaddr, own }), SET(four, SOL_IP, IP_BLOCK_SOURCE, all);
	SET(four, SOL_IP, IP_ADD_SOURCE_MEMBERSHIP, one), SET(six, SOL_IPV6, IPV6_ADD_MEMBERSHIP, all6), SET(six, SOL_IPV6, MCAST_BLOCK_SOURCE, blocked6);
	SET(packet, SOL_PACKET, PACKET_ADD_MEMBERSHIP, (struct packet_mreq){ lo, PACKET_MR_MULTICAST, 6, { 1, 2, 3, 4, 5, 6 } });
	SYS(bind(netlink, (void *)&(struct sockaddr_nl){ AF_NETLINK }, sizeof(struct sockaddr_nl))), set_option(netlink, SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, 4);
	migration();
	SET(four, SOL_IP, IP_UNBLOCK_SOURCE, all), SET(four, SOL_IP, IP_DROP_MEMBERSHIP, (struct ip_mreq){ all.imr_multiaddr, own });
	SET(four, SOL_IP, IP_DROP_SOURCE_MEMBERSHIP, one), SET(six, SOL_IPV6, MCAST_UNBLOCK_SOURCE, blocked6), SET(six, SOL_IPV6, IPV6_DROP_MEMBERSHIP, all6);
	CHECK(!system("grep -q 010203040506 /proc/net/dev_mcast"));
	SYS(getsockopt(netlink, SOL_NETLINK, NETLINK_LIST_MEMBERSHIPS, &groups, &(socklen_t){ sizeof groups })), CHECK(groups == 1 << 3);
}

static int fanout(int group, int mode)
{
	int fd = SYS(socket(AF_PACKET, SOCK_RAW, htons(0x88b5)));

	return set_option(fd, SOL_PACKET, PACKET_FANOUT, mode << 16 | group), fd;
}

CARRIED(packet_fanout)
{
	int fd = fanout(7, PACKET_FANOUT_LB);

	migration();
	CHECK(get_option(fd, SOL_PACKET, PACKET_FANOUT) == (PACKET_FANOUT_LB << 16 | 7));
}

REFUSED(fanout_program, "socket", "fanout program") { SET(fanout(8, PACKET_FANOUT_CBPF), SOL_PACKET, PACKET_FANOUT_DATA, (struct sock_fprog){ 1, &drop_all }); }

REFUSED(ring, "socket", "a ring") { SET(make(PACKET), SOL_PACKET, PACKET_TX_RING, (struct tpacket_req){ 4096, 1, 4096, 1 }); }
REFUSED(multipath, "socket", "MPTCP") { NEEDS(mptcp_socket()); }

REFUSED(multicast_router, "network", "multicast routing")
{
	enum { INIT = 200, ADD_VIF = 202, BY_INDEX = 8 };
	struct { uint16_t number; uint8_t flags, threshold; uint32_t rate, device, remote; } vif = { 0, BY_INDEX, 1, 0, if_nametoindex("eth0") };
	int fd = SYS(socket(AF_INET, SOCK_RAW, IPPROTO_IGMP));

	NEEDS(setsockopt(fd, SOL_IP, INIT, &(int){ 1 }, sizeof(int)));
	SET(fd, SOL_IP, ADD_VIF, vif);
}

REFUSED(virtual_server, "network", "IPVS")
{
	enum { ADD = 64 + 1024 + 64 + 2 };
	struct { uint16_t protocol; uint32_t address; uint16_t port; uint32_t mark; char scheduler[16]; uint32_t flags, timeout, mask; } service = {
		IPPROTO_TCP, inet_addr("192.0.2.1"), htons(80), 0, "rr"
	};

	NEEDS(setsockopt(make(RAW4), SOL_IP, ADD, &service, sizeof service));
}

REFUSED(upper_layer, "socket", "tls layer") { NEEDS(setsockopt(make(CLIENT4), SOL_TCP, TCP_ULP, "tls", 3)); }

REFUSED(legacy_ebtables, "firewall", "ebtables-legacy")
{
	static char entries[4096];
	struct ebt_replace table = { "filter" };
	int fd = make(RAW4);

	NEEDS(getsockopt(fd, SOL_IP, EBT_SO_GET_INFO, &table, &(socklen_t){ sizeof table }));
	table.entries = entries, table.num_counters = 0;
	SYS(getsockopt(fd, SOL_IP, EBT_SO_GET_ENTRIES, &table, &(socklen_t){ sizeof table + table.entries_size }));
	for (int hook = 0, chain = 0; hook < NF_BR_NUMHOOKS; hook++)
		table.hook_entry[hook] = table.valid_hooks & 1 << hook ? (struct ebt_entries *)entries + chain++ : NULL;
	((struct ebt_entries *)entries)->policy = EBT_DROP;
	SYS(setsockopt(fd, SOL_IP, EBT_SO_SET_ENTRIES, &table, sizeof table + table.entries_size));
}

DENIED(options_of_the_host)
{
	int fd = make(UDP4), size = 1 << 20;

	FAILS(EPERM, setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &size, sizeof size));
	FAILS(EPERM, setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof size));
	FAILS(EPERM, syscall(SYS_bpf, 0, NULL, 0)); /* so there is no program to attach */
	close(fd);
}

/* Each protocol that this kernel has and that is carried. */
CARRIED(families)
{
	static const int netlink[] = { NETLINK_ROUTE, NETLINK_USERSOCK, NETLINK_SOCK_DIAG, NETLINK_XFRM, NETLINK_SELINUX, NETLINK_AUDIT, NETLINK_FIB_LOOKUP,
		NETLINK_CONNECTOR, NETLINK_NETFILTER, NETLINK_KOBJECT_UEVENT, NETLINK_GENERIC };
	int fds[COUNT(netlink)], raw[256], lite = socket(AF_INET, SOCK_DGRAM, IPPROTO_UDPLITE);

	for (int i = 0; i < COUNT(netlink); i++)
		fds[i] = socket(AF_NETLINK, SOCK_RAW, netlink[i]);
	for (int protocol = 1; protocol < 256; protocol++) /* they hear nothing */
		raw[protocol] = SYS(socket(AF_INET, SOCK_RAW, protocol)), SET(raw[protocol], SOL_SOCKET, SO_ATTACH_FILTER, (struct sock_fprog){ 1, &drop_all });
	migration();
	for (int i = 0; i < COUNT(netlink); i++)
		CHECK(fds[i] < 0 || get_option(fds[i], SOL_SOCKET, SO_PROTOCOL) == netlink[i]);
	for (int protocol = 1; protocol < 256; protocol++)
		CHECK(get_option(raw[protocol], SOL_SOCKET, SO_PROTOCOL) == protocol);
	CHECK(lite < 0 || get_option(lite, SOL_SOCKET, SO_PROTOCOL) == IPPROTO_UDPLITE);
}

/* The agent refuses all others by the same test. */
REFUSED(other_family, "socket", "family 40") { NEEDS(socket(AF_VSOCK, SOCK_STREAM, 0)); }

/* A socket takes this option from a sysctl when it is made. */
CARRIED(rehashing)
{
	int fds[6], setting = open("/proc/sys/net/core/txrehash", O_WRONLY);

	IF_PRESENT(setting);
	for (int i = 0; i < 6; i++) {
		if (i == 3)
			put(setting, "0"), close(setting);
		fds[i] = make((int[]){ UNCONNECTED, LISTENER4, CLIENT6 }[i % 3]);
		CHECK(get_option(fds[i], SOL_SOCKET, SO_TXREHASH) == (i < 3));
	}
	migration();
	for (int i = 0; i < 6; i++)
		CHECK(get_option(fds[i], SOL_SOCKET, SO_TXREHASH) == (i < 3));
}
