#include "case.h"

#include <linux/if_tun.h>
#include <linux/rtnetlink.h>
#include <sys/ioctl.h>

static int attach(const char *name, int flags)
{
	struct ifreq request = {.ifr_flags = IFF_TUN | flags};
	int fd = SYS(open("/dev/net/tun", O_RDWR));

	strcpy(request.ifr_name, name);
	SYS(ioctl(fd, TUNSETIFF, &request));
	return fd;
}

static int sh(const char *script)
{
	char line[1024];

	snprintf(line, sizeof(line), "set -e; ip() { /tools/ip \"$@\"; }; %s", script);
	return system(line) == 0;
}

/* next_is reads packets up to one that ends in a text of three letters: the kernel sends some of its own. */
static int next_is(int tun, const char *text, int version, int header)
{
	unsigned char packet[2000];

	while (events(tun) & POLLIN) {
		long n = SYS(read(tun, packet, sizeof(packet)));

		if (packet[n - 4] == '#')
			return !memcmp(packet + n - 4, text, 4) && packet[header] >> 4 == version && (!header || packet[2] == (version == 4 ? 0x08 : 0x86));
	}
	return 0;
}

#define SHOW \
	"{ ip -d addr show vpn | sed 's/nodad //; s/stable-privacy //; s/state UNKNOWN/state UP/'; ip route show table all dev vpn; cd /proc/sys/net; grep -r . ipv?/conf/vpn ipv?/neigh/vpn; } 2>&1"

CASE(tun_in_use)
{
	int tun = attach("vpn", IFF_NO_PI), size = 123456, v4, v6;

	SYS(ioctl(tun, TUNSETSNDBUF, &size));
	CHECK(sh("ip link set vpn mtu 1400 txqueuelen 300 up; ip addr add 172.30.0.1 peer 172.30.0.2 dev vpn; ip addr add 2001:db8:7::1/64 dev vpn;"
		 "ip route add 172.31.0.0/16 via 172.30.0.2; ip route add 2001:db8:8::/48 via 2001:db8:7::2; echo 2 >/proc/sys/net/ipv4/conf/vpn/rp_filter;"
		 "until ip -6 route show table local dev vpn | grep -q fe80; do usleep 10000; done"));
	CHECK(sh(SHOW " | cat >before"));
	v4 = connected(SOCK_DGRAM, "172.31.0.9", 7), v6 = connected(SOCK_DGRAM, "2001:db8:8::9", 7);
	put(v4, "#one"), put(v6, "#two");
	migration();
	put(v4, "#new"), put(v6, "#end");
	CHECK(next_is(tun, "#one", 4, 0) && next_is(tun, "#two", 6, 0) && next_is(tun, "#new", 4, 0) && next_is(tun, "#end", 6, 0));
	SYS(ioctl(tun, TUNGETSNDBUF, &size));
	CHECK(size == 123456);
	CHECK(sh(SHOW " | diff before - >&2"));
	close(tun);
	CHECK(!if_nametoindex("vpn"));
}

CASE(tun_persistent)
{
	int tun, udp;

	CHECK(sh("ip tuntap add kept mode tun pi user 7 group 8; ip tuntap add idle mode tun; ip addr add 172.29.0.1/24 dev kept; ip link set kept up;"
		 "ip addr add 172.28.0.1/24 dev idle; ip link set idle up"));
	tun = attach("kept", 0);
	CHECK(sh("until ip link show kept | grep -q 'state UP'; do usleep 10000; done"));
	udp = connected(SOCK_DGRAM, "172.29.0.2", 7);
	put(udp, "#one");
	migration();
	CHECK(next_is(tun, "#one", 4, 4));
	close(tun);
	CHECK(sh("cd /sys/class/net/kept; test $(cat tun_flags owner group | tr '\\n' ,) = 0x801,7,8,; ip addr show idle | grep -q 172.28.0.1/24"));
}

/* Like BIND, it follows the addresses. The device gets its carrier again, but no address may go or come. */
CASE(tun_watched)
{
	struct sockaddr_nl groups = {.nl_family = AF_NETLINK, .nl_groups = RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR};
	struct { struct nlmsghdr header; struct ifaddrmsg address; char rest[1000]; } message;
	int route = SYS(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE));

	attach("watched", 0);
	CHECK(sh("ip link set watched up; ip addr add 172.27.0.1/24 dev watched;"
		 "until ip -6 route show table local dev watched | grep -q fe80; do usleep 10000; done"));
	CHECK(sh("ip addr show watched | grep -o 'inet6* [^ ]*' >before"));
	unsigned index = if_nametoindex("watched");
	SYS(bind(route, (struct sockaddr *)&groups, sizeof(groups)));
	pid_t reader = SYS(fork());
	while (!reader) {
		SYS(read(route, &message, sizeof(message)));
		CHECK(message.address.ifa_index != index || message.header.nlmsg_type == RTM_NEWADDR);
	}
	migration();
	CHECK(sh("ip addr show watched | grep -o 'inet6* [^ ]*' | diff before - >&2"));
	CHECK(waitpid(reader, NULL, WNOHANG) == 0);
	SYS(kill(reader, SIGKILL)), SYS(waitpid(reader, NULL, 0));
}

CASE(tun_only_open)
{
	struct ifreq request = {.ifr_name = "late", .ifr_flags = IFF_TUN};
	int tun = SYS(open("/dev/net/tun", O_RDWR));

	migration();
	SYS(ioctl(tun, TUNSETIFF, &request));
	CHECK(if_nametoindex("late"));
}
