#include "case.h"
#include <linux/netlink.h>
#include <netinet/udp.h>

/* Connections in every state that can wait in an accept queue come out in order. */
static void accept_queue(const char *any, const char *host)
{
	enum { SILENT, REQUEST, LARGE, SHUT, CLOSED, ALL };
	int listener = bound(SOCK_STREAM, any, 0), client[ALL], server[ALL];

	for (int i = 0; i < ALL; i++)
		client[i] = connected(SOCK_STREAM, host, port_of(listener));
	put(client[REQUEST], "request");
	put_pattern(client[LARGE], 400000);
	put(client[SHUT], "shut"), shutdown(client[SHUT], SHUT_WR);
	put(client[CLOSED], "closed"), close(client[CLOSED]);
	migration();
	for (int i = 0; i < ALL; i++)
		server[i] = accepted(listener);
	CHECK(got(server[REQUEST], "request"));
	CHECK(got_pattern(server[LARGE], 400000));
	CHECK(got(server[SHUT], "shut") && got(server[SHUT], ""));
	CHECK(got(server[CLOSED], "closed") && got(server[CLOSED], ""));
	for (int i = 0; i < CLOSED; i++)
		put(server[i], "reply"), CHECK(got(client[i], "reply"));
}

CASE(accept_queue_ipv4) { accept_queue("0.0.0.0", "127.0.0.1"); }
CASE(accept_queue_ipv6) { accept_queue("::", "::1"); }
CASE(accept_queue_mapped) { accept_queue("::", "127.0.0.1"); }

CASE(half_open)
{
	int listener = bound(SOCK_STREAM, "127.0.0.1", 0);

	set_option(listener, SOL_TCP, TCP_DEFER_ACCEPT, 600);
	int client = connected(SOCK_STREAM, "127.0.0.1", port_of(listener));
	migration();
	CHECK(poll(&(struct pollfd){ listener, POLLIN }, 1, 0) == 0);
	put(client, "late");
	CHECK(got(accepted(listener), "late"));
}

static void reply_and_end(const char *host, long size, int closed)
{
	int listener = bound(SOCK_STREAM, host, 0), client = connected(SOCK_STREAM, host, port_of(listener)), server = accepted(listener);

	put_pattern(server, size);
	SYS(closed ? close(server) : shutdown(server, SHUT_WR));
	migration();
	CHECK(got_pattern(client, size) && got(client, ""));
	CHECK(get_option(client, SOL_SOCKET, SO_ERROR) == 0);
}

CASE(closed_unsent_ipv4) { reply_and_end("127.0.0.1", 1000000, 1); }
CASE(closed_unsent_ipv6) { reply_and_end("::1", 1000000, 1); }
CASE(closed_unread) { reply_and_end("127.0.0.1", 1000, 1); }
CASE(shut_unsent) { reply_and_end("127.0.0.1", 1000000, 0); }

CASE(options)
{
	int listener = bound(SOCK_STREAM, "::", 0), tcp = connected(SOCK_STREAM, "127.0.0.1", port_of(listener));
	int udp = bound(SOCK_DGRAM, "::", 0), local = bound(SOCK_DGRAM, "@options", 0), netlink = SYS(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE));
	int all[][4] = {
		{ listener, SOL_TCP, TCP_DEFER_ACCEPT, 7 }, { listener, SOL_TCP, TCP_FASTOPEN, 9 }, { listener, SOL_TCP, TCP_MAXSEG, 1200 },
		{ listener, SOL_IPV6, IPV6_TCLASS, 32 }, { tcp, SOL_TCP, TCP_USER_TIMEOUT, 90000 }, { tcp, SOL_TCP, TCP_NOTSENT_LOWAT, 4096 },
		{ tcp, SOL_TCP, TCP_LINGER2, 11 }, { tcp, SOL_IP, IP_TOS, 16 }, { tcp, SOL_SOCKET, SO_PRIORITY, 3 }, { tcp, SOL_IP, IP_MINTTL, 2 },
		{ tcp, SOL_SOCKET, SO_MAX_PACING_RATE, 1000000 }, { udp, SOL_IP, IP_PKTINFO, 1 }, { udp, SOL_IPV6, IPV6_RECVERR, 1 },
		{ udp, SOL_IPV6, IPV6_UNICAST_HOPS, 9 }, { udp, SOL_IPV6, IPV6_MULTICAST_IF, if_nametoindex("eth0") },
		{ udp, SOL_UDP, UDP_SEGMENT, 1000 }, { udp, SOL_SOCKET, SO_TIMESTAMPNS, 1 }, { local, SOL_SOCKET, SO_TIMESTAMP, 1 },
		{ local, SOL_SOCKET, SO_PEEK_OFF, 0 }, { netlink, SOL_NETLINK, NETLINK_PKTINFO, 1 }, { netlink, SOL_NETLINK, NETLINK_EXT_ACK, 1 },
	};
	char congestion[16];

	accepted(listener);
	SYS(setsockopt(tcp, SOL_TCP, TCP_CONGESTION, "reno", 4));
	for (size_t i = 0; i < sizeof all / sizeof *all; i++)
		set_option(all[i][0], all[i][1], all[i][2], all[i][3]);
	migration();
	for (size_t i = 0; i < sizeof all / sizeof *all; i++)
		if (get_option(all[i][0], all[i][1], all[i][2]) != all[i][3])
			failed("option", i, "lost");
	SYS(getsockopt(tcp, SOL_TCP, TCP_CONGESTION, congestion, &(socklen_t){ sizeof congestion }));
	CHECK(!strcmp(congestion, "reno"));
}

/* Only sockets of the same user may share a port. */
CASE(reuseport_owner)
{
	struct address a = address("127.0.0.1", 7001);

	SYS(setuid(1000));
	for (int i = 0; i < 2; i++) {
		int fd = SYS(socket(AF_INET, SOCK_STREAM, 0));

		set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1);
		SYS(bind(fd, &a.any, a.size));
		SYS(listen(fd, 1));
		if (i == 0)
			migration();
	}
}

static void datagrams(const char *any, const char *host)
{
	int server = bound(SOCK_DGRAM, any, 0), client = connected(SOCK_DGRAM, host, port_of(server));
	struct address from = { .size = sizeof from.storage };

	put(client, "first"), put(client, "2"), put(client, "third");
	migration();
	CHECK(got(server, "first") && got(server, "2"));
	CHECK(recvfrom(server, NULL, 0, MSG_TRUNC | MSG_DONTWAIT, &from.any, &from.size) == 5);
	SYS(sendto(server, "reply", 5, 0, &from.any, from.size));
	CHECK(got(client, "reply"));
}

CASE(udp_unread_ipv4) { datagrams("0.0.0.0", "127.0.0.1"); }
CASE(udp_unread_ipv6) { datagrams("::", "::1"); }
CASE(udp_unread_mapped) { datagrams("::", "127.0.0.1"); }

/* Leaving a group fails for a socket that is not a member. */
static void multicast(int level, const char *any, const char *group, const char *filtered, const char *source)
{
	int fd = bound(SOCK_DGRAM, any, 0), other = bound(SOCK_DGRAM, any, 0);
	struct group_req all = { if_nametoindex("eth0"), address(group, 0).storage };
	struct group_source_req one = { all.gr_interface, address(filtered, 0).storage, address(source, 0).storage };

	SYS(setsockopt(fd, level, MCAST_JOIN_GROUP, &all, sizeof all));
	SYS(setsockopt(fd, level, MCAST_JOIN_SOURCE_GROUP, &one, sizeof one));
	migration();
	CHECK(setsockopt(other, level, MCAST_LEAVE_GROUP, &all, sizeof all) == -1);
	SYS(setsockopt(fd, level, MCAST_LEAVE_GROUP, &all, sizeof all));
	SYS(setsockopt(fd, level, MCAST_LEAVE_SOURCE_GROUP, &one, sizeof one));
}

CASE(multicast_ipv4) { multicast(SOL_IP, "0.0.0.0", "239.1.2.3", "232.1.2.3", "192.0.2.1"); }
CASE(multicast_ipv6) { multicast(SOL_IPV6, "::", "ff15::7", "ff35::7", "2001:db8::1"); }

CASE(ping)
{
	struct address a = address("127.0.0.1", 0);
	char echo[8] = { 8 };

	CHECK(system("echo 50 50 >/proc/sys/net/ipv4/ping_group_range") == 0);
	SYS(setgid(50));
	int fd = SYS(socket(AF_INET, SOCK_DGRAM, IPPROTO_ICMP));
	SYS(connect(fd, &a.any, a.size));
	int id = port_of(fd);
	migration();
	CHECK(port_of(fd) == id);
	SYS(write(fd, echo, sizeof echo));
	CHECK(events(fd) == POLLIN);
	CHECK(system("grep -qx 50.50 /proc/sys/net/ipv4/ping_group_range") == 0);
}

CASE(nonlocal_bind)
{
	struct address a = address("192.0.2.77", 7002);
	int fd = SYS(socket(AF_INET, SOCK_STREAM, 0));

	set_option(fd, SOL_IP, IP_FREEBIND, 1);
	SYS(bind(fd, &a.any, a.size));
	SYS(listen(fd, 1));
	migration();
	CHECK(port_of(fd) == 7002 && get_option(fd, SOL_IP, IP_FREEBIND));
	CHECK(bind(socket(AF_INET, SOCK_DGRAM, 0), &a.any, a.size) == -1);
}

/* The result of a connect that has failed is still to be fetched. */
CASE(refused_unread)
{
	struct address a = address("127.0.0.1", 1);
	int fd = SYS(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));

	CHECK(connect(fd, &a.any, a.size) == -1 && errno == EINPROGRESS);
	migration();
	CHECK(events(fd) & POLLHUP);
	CHECK(get_option(fd, SOL_SOCKET, SO_ERROR) != 0);
}

CASE(reset_unread)
{
	int listener = bound(SOCK_STREAM, "127.0.0.1", 0), client = connected(SOCK_STREAM, "127.0.0.1", port_of(listener)), server = accepted(listener);

	put(server, "part"), put(client, "unread"), events(server), close(server);
	migration();
	CHECK(got(client, "part") && !got(client, "") && errno == ECONNRESET);
}

FIXTURE(urgent_data)
{
	int listener = bound(SOCK_STREAM, "127.0.0.1", 0);

	SYS(send(connected(SOCK_STREAM, "127.0.0.1", port_of(listener)), "!", 1, MSG_OOB)), accepted(listener);
	migration();
}

FIXTURE(udp_corked)
{
	int fd = connected(SOCK_DGRAM, "127.0.0.1", 9);

	set_option(fd, SOL_UDP, UDP_CORK, 1), put(fd, "part");
	migration();
}

FIXTURE(netlink_unbound)
{
	set_option(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE), SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, 1);
	migration();
}

FIXTURE(netlink_unread)
{
	struct nlmsghdr request = { sizeof request, NLMSG_NOOP, NLM_F_REQUEST | NLM_F_ACK };

	SYS(write(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE), &request, sizeof request));
	migration();
}

FIXTURE(tcp_md5)
{
	struct tcp_md5sig key = { .tcpm_addr = address("192.0.2.1", 0).storage, .tcpm_keylen = 1 };

	SYS(setsockopt(bound(SOCK_STREAM, "127.0.0.1", 0), SOL_TCP, TCP_MD5SIG, &key, sizeof key));
	migration();
}
