// Sockets, and the settings of the network.
#include "program.h"

#include <arpa/inet.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/route.h>
#include <netinet/tcp.h>
#include <sys/un.h>

static const int options[][2] = {
	{SOL_SOCKET, SO_KEEPALIVE}, {SOL_SOCKET, SO_REUSEADDR}, {SOL_SOCKET, SO_REUSEPORT}, {SOL_SOCKET, SO_PRIORITY}, {SOL_SOCKET, SO_TIMESTAMP},
	{SOL_SOCKET, SO_BROADCAST}, {SOL_SOCKET, SO_OOBINLINE}, {SOL_IP, IP_TTL},           {SOL_IP, IP_PKTINFO},      {SOL_IP, IP_RECVTOS},
	{SOL_IPV6, IPV6_RECVTCLASS}, {SOL_TCP, TCP_NODELAY},    {SOL_TCP, TCP_KEEPCNT},     {SOL_TCP, TCP_NOTSENT_LOWAT}, {SOL_TCP, TCP_SYNCNT},
};

static int with_options(int fd) {
	int family;
	MUST(getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &family, &(socklen_t){sizeof family}));
	for (int n = below(4); n; n--) {
		const int *o = options[below(COUNT(options))];
		if (family == AF_UNIX && o[0] == SOL_SOCKET && o[1] == SO_TIMESTAMP) continue; // see unread_timestamp
		setsockopt(fd, o[0], o[1], &(int){o[1] == TCP_NOTSENT_LOWAT && o[0] == SOL_TCP ? 1 << 22 : 5}, sizeof(int)); // not each is for every socket
	}
	return fd;
}

static void see_options(int fd) {
	char line[256] = "";
	for (int i = 0; i < COUNT(options); i++) {
		int value = -1;
		getsockopt(fd, options[i][0], options[i][1], &value, &(socklen_t){sizeof value});
		sprintf(line + strlen(line), " %d", value);
	}
	say("  options%s", line);
}

static void see_unix(const long *a) {
	struct ucred peer = {0};
	struct sockaddr_un name = {0};
	see_options(a[0]);
	getsockopt(a[0], SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer});
	getpeername(a[0], (void *)&name, &(socklen_t){sizeof name});
	say("  peer %d, user %d, at %s", who(peer.pid), peer.uid, name.sun_path + !name.sun_path[0]);
	see_data(a[0]);
	SEE(send(a[0], "answer", 6, MSG_DONTWAIT | MSG_NOSIGNAL));
}

static void use_unix(int one, int other) {
	int closes = !below(5), sender = ONE_OF(one, other); // with unread messages both ways: see unread_before_reset
	for (int n = below(4); n; n--) put(closes ? sender : ONE_OF(one, other), 1 + below(3000));
	if (!below(4)) MUST(shutdown(one, below(3)));
	SHARED(see_unix, pollable(with_options(one)));
	closes ? (void)close(other) : SHARED(see_unix, with_options(other));
}

KIND(socket_pair, 0) {
	int fd[2];
	MUST(socketpair(AF_UNIX, ONE_OF(SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET) | MAYBE(SOCK_NONBLOCK), 0, fd));
	use_unix(fd[0], fd[1]);
}

KIND(unread_before_reset, RARE) {
	int fd[2];
	MUST(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, fd));
	put(fd[0], 10), put(fd[1], 10);
	close(fd[1]);
	OWN(see_unix, fd[0]);
}

KIND(unread_timestamp, RARE) {
	int fd[2];
	MUST(socketpair(AF_UNIX, SOCK_DGRAM, 0, fd));
	MUST(setsockopt(fd[0], SOL_SOCKET, SO_TIMESTAMP, &(int){1}, sizeof(int)));
	put(fd[1], 10);
	OWN(see_unix, fd[0]);
}

static struct sockaddr *unix_address(bool abstract) {
	struct sockaddr_un *a = calloc(1, sizeof *a);
	a->sun_family = AF_UNIX;
	strcpy(a->sun_path + abstract, new_name());
	return (void *)a;
}

static int bound(int type, struct sockaddr *a, socklen_t size) {
	int fd = MUST(socket(a->sa_family, type, 0));
	MUST(bind(with_options(fd), a, size));
	if (type != SOCK_DGRAM) MUST(listen(fd, 4 + below(20)));
	return fd;
}

static int connected(int type, struct sockaddr *a, socklen_t size) {
	int fd = MUST(socket(a->sa_family, type, 0));
	MUST(connect(fd, a, size));
	return fd;
}

static void see_listener(const long *a) {
	int fd = socket(((struct sockaddr *)a[1])->sa_family, a[3], 0);
	see_options(a[0]);
	SEE(connect(fd, (void *)a[1], a[2]));
	SEE(readable(a[0], 3000));
}

KIND(unix_connection, 0) {
	int type = ONE_OF(SOCK_STREAM, SOCK_SEQPACKET), abstract = !below(3), size = sizeof(struct sockaddr_un);
	struct sockaddr *a = unix_address(abstract), *renamed = unix_address(false);
	int listener = bound(type, a, size), client = connected(type, a, size);
	use_unix(client, MUST(accept(listener, NULL, NULL)));
	if (!abstract && !below(4)) MUST(rename(a->sa_data, renamed->sa_data)), a = renamed;
	OWN(see_listener, listener, (long)a, size, type);
}

KIND(unaccepted_unix_connection, RARE) {
	int size = sizeof(struct sockaddr_un);
	struct sockaddr *a = unix_address(false);
	bound(SOCK_STREAM, a, size);
	OWN(see_unix, connected(SOCK_STREAM, a, size));
}

KIND(unix_datagrams, 0) {
	int size = sizeof(struct sockaddr_un);
	struct sockaddr *a = unix_address(below(2));
	int server = bound(SOCK_DGRAM, a, size), client = connected(SOCK_DGRAM, a, size);
	for (int n = below(3); n; n--) put(client, 1 + below(500));
	SHARED(see_unix, client);
	below(3) ? SHARED(see_unix, pollable(server)) : (void)close(server);
}

union rights {
	struct cmsghdr head;
	char space[CMSG_SPACE(sizeof(int))];
};

static void see_passed(const long *a) {
	char byte;
	union rights r = {0};
	struct msghdr m = {.msg_iov = &(struct iovec){&byte, 1}, .msg_iovlen = 1, .msg_control = &r, .msg_controllen = sizeof r};
	if (SEE(recvmsg(a[0], &m, MSG_DONTWAIT)) == 1 && m.msg_controllen) see_data(*(int *)CMSG_DATA(&r.head));
}

KIND(descriptor_in_flight, 0) {
	int fd[2], passed[2];
	union rights r = {{CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
	MUST(socketpair(AF_UNIX, ONE_OF(SOCK_STREAM, SOCK_DGRAM), 0, fd));
	MUST(pipe(passed));
	put(passed[1], 30);
	*(int *)CMSG_DATA(&r.head) = passed[0];
	MUST(sendmsg(fd[0], &(struct msghdr){.msg_iov = &(struct iovec){"x", 1}, .msg_iovlen = 1, .msg_control = &r, .msg_controllen = sizeof r}, 0));
	OWN(see_passed, fd[1]);
}

static struct sockaddr *ip_address(const char *text) {
	struct sockaddr_in6 *six = calloc(1, sizeof *six);
	six->sin6_port = htons(10000 + serial());
	six->sin6_family = strchr(text, ':') ? AF_INET6 : AF_INET;
	inet_pton(six->sin6_family, text, six->sin6_family == AF_INET ? (void *)&((struct sockaddr_in *)six)->sin_addr : &six->sin6_addr);
	return (void *)six;
}

#define IP_SIZE sizeof(struct sockaddr_in6)
#define LOOPBACK ip_address(below(3) ? "127.0.0.1" : "::1")

// see_bytes reads a[1] bytes of a connection, and with a[2] its end.
static void see_bytes(const long *a) {
	char *data = malloc(a[1] + 1);
	long all = 0, n = 1;
	while ((all < a[1] || a[2]) && n > 0 && readable(a[0], 15000)) all += (n = read(a[0], data + all, a[1] + 1 - all)) < 0 ? 0 : n;
	say("  %ld bytes, digest %08x, then %s", all, digest(data, all), n > 0 ? "nothing" : n ? strerror(errno) : "the end");
	free(data);
}

static void see_connection(const long *a) {
	see_options(a[0]), see_options(a[1]);
	SEE(send(a[1], "answer", 6, MSG_NOSIGNAL));
	see_bytes((long[]){a[0], 6, false});
}

static void see_accepted(const long *a) {
	if (SEE(readable(a[0], 5000))) see_bytes((long[]){accept(a[0], NULL, NULL), a[1], false});
}

KIND(tcp, 0) {
	struct sockaddr *a = LOOPBACK;
	int listener = bound(SOCK_STREAM, a, IP_SIZE), client = with_options(connected(SOCK_STREAM, a, IP_SIZE)), how = below(6);
	long size = how == 2 ? 600000 : ONE_OF(1, 3000, 40000);
	if (how == 2) MUST(setsockopt(client, SOL_SOCKET, SO_SNDBUF, &(int){1 << 20}, sizeof(int))), size = 200000;
	put(client, size);
	if (how == 0) {
		OWN(see_accepted, listener, size);
		return;
	}
	int server = MUST(accept(listener, NULL, NULL));
	switch (how) {
	case 1: MUST(shutdown(client, SHUT_WR)); break;
	case 2: close(client); break; // with data that is not sent yet
	case 3:
		close(server); // with unread data: a reset
		OWN(see_bytes, client, 0, true);
		return;
	}
	OWN(see_bytes, server, size, how <= 2);
	if (how != 2) OWN(see_connection, client, server);
	below(2) ? OWN(see_listener, listener, (long)a, IP_SIZE, SOCK_STREAM) : (void)close(listener);
}

static void see_udp(const long *a) {
	see_options(a[0]);
	see_data(a[0]);
	put(a[1], 10);
	SEE(readable(a[0], 3000));
}

KIND(udp, 0) {
	struct sockaddr *a = LOOPBACK;
	int server = bound(SOCK_DGRAM, a, IP_SIZE), client = connected(SOCK_DGRAM, a, IP_SIZE);
	for (int n = below(4); n; n--) put(client, 1 + below(1200));
	OWN(see_udp, server, client);
}

static void see_membership(const long *a) {
	SEE(setsockopt(a[0], SOL_IP, IP_DROP_MEMBERSHIP, &(struct ip_mreqn){{htonl(a[1])}, {0}, 1}, sizeof(struct ip_mreqn)));
}

KIND(multicast, 0) {
	int fd = bound(SOCK_DGRAM, ip_address("0.0.0.0"), IP_SIZE);
	long group = 0xef010000 + serial();
	MUST(setsockopt(fd, SOL_IP, IP_ADD_MEMBERSHIP, &(struct ip_mreqn){{htonl(group)}, {0}, 1}, sizeof(struct ip_mreqn)));
	OWN(see_membership, fd, group);
}

static void see_protocol(const long *a) {
	int protocol = -1;
	getsockopt(a[0], SOL_SOCKET, SO_PROTOCOL, &protocol, &(socklen_t){sizeof protocol});
	SEE(protocol);
	see_options(a[0]);
}

KIND(preferred_mptcp, 0) { // as Go does
	int fd = socket(AF_INET, SOCK_STREAM, 262);
	OWN(see_protocol, fd < 0 ? MUST(socket(AF_INET, SOCK_STREAM, 0)) : fd);
}

static void see_netlink(const long *a) {
	struct sockaddr_nl name = {0};
	getsockname(a[0], (void *)&name, &(socklen_t){sizeof name});
	say("  port %d, groups %x", name.nl_pid, name.nl_groups);
}

KIND(netlink, 0) {
	int fd = MUST(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE));
	MUST(bind(fd, (void *)&(struct sockaddr_nl){AF_NETLINK, 0, 100000 + serial(), MAYBE(RTMGRP_TC)}, sizeof(struct sockaddr_nl)));
	SHARED(see_netlink, fd);
}

static void see_setting(const long *a) { see_path((char *)a[0]); }

KIND(network_setting, ROOT) {
	const char *path = below(2) ? "/proc/sys/net/ipv4/tcp_keepalive_time" : "/proc/sys/net/ipv4/tcp_fin_timeout";
	int fd = MUST(open(path, O_WRONLY));
	dprintf(fd, "%d", 100 + below(100));
	close(fd);
	OWN(see_setting, (long)path);
}

static void see_address(const long *a) {
	struct ifreq r = {0};
	int fd = socket(AF_INET, SOCK_DGRAM, 0);
	sprintf(r.ifr_name, "lo:%ld", a[0]);
	SEE(ioctl(fd, SIOCGIFADDR, &r));
	close(fd);
}

// alias gives the loopback device another address, or takes it away.
static struct sockaddr *alias(int n, bool up) {
	struct ifreq r = {0};
	char text[32];
	int fd = MUST(socket(AF_INET, SOCK_DGRAM, 0));
	sprintf(r.ifr_name, "lo:%d", n);
	sprintf(text, "192.168.%d.%d", n / 200, 1 + n % 200);
	struct sockaddr *a = ip_address(text);
	if (up) r.ifr_addr = *a;
	MUST(ioctl(fd, up ? SIOCSIFADDR : SIOCSIFFLAGS, &r));
	inet_pton(AF_INET, "255.255.255.255", &((struct sockaddr_in *)&r.ifr_addr)->sin_addr);
	if (up) MUST(ioctl(fd, SIOCSIFNETMASK, &r));
	close(fd);
	return a;
}

KIND(address, ROOT) {
	int n = serial();
	struct sockaddr *a = alias(n, true);
	if (below(2)) OWN(see_protocol, bound(ONE_OF(SOCK_STREAM, SOCK_DGRAM), a, IP_SIZE));
	if (!below(3)) alias(n, false);
	OWN(see_address, n);
}

KIND(connection_without_address, RARE | ROOT) {
	int n = serial();
	struct sockaddr *a = alias(n, true);
	bound(SOCK_STREAM, a, IP_SIZE);
	OWN(see_protocol, connected(SOCK_STREAM, a, IP_SIZE));
	alias(n, false);
}

// table makes or deletes an empty nftables table, and returns the error.
static int table(int request, int n) {
	struct {
		struct batch {
			struct nlmsghdr head;
			struct nfgenmsg family;
		} begin, table;
		struct nlattr attribute;
		char name[12];
		struct batch end;
	} m = {
		{{sizeof(struct batch), NFNL_MSG_BATCH_BEGIN, NLM_F_REQUEST}, {.res_id = htons(NFNL_SUBSYS_NFTABLES)}},
		{{sizeof(struct batch) + 16, NFNL_SUBSYS_NFTABLES << 8 | request, NLM_F_REQUEST | NLM_F_ACK}, {AF_INET}},
		{16, NFTA_TABLE_NAME},
		.end = {{sizeof(struct batch), NFNL_MSG_BATCH_END, NLM_F_REQUEST}, {.res_id = htons(NFNL_SUBSYS_NFTABLES)}},
	};
	int answer[64], fd = MUST(socket(AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER));
	sprintf(m.name, "table%d", n % 100000);
	MUST(send(fd, &m, sizeof m, 0));
	MUST(recv(fd, answer, sizeof answer, 0));
	close(fd);
	return (errno = -answer[4]) ? -1 : 0;
}

static void see_table(const long *a) { SEE(table(NFT_MSG_DELTABLE, a[0])); }

KIND(firewall_table, ROOT) {
	int n = serial();
	MUST(table(NFT_MSG_NEWTABLE, n));
	OWN(see_table, n);
}
