/* States at the edge of what CRIU dumps or restores. */
#include "case.h"
#include <linux/filter.h>
#include <linux/if_packet.h>
#include <sys/epoll.h>
#include <sys/resource.h>

static int window_is_behind_last_update(int fd)
{
	struct tcp_repair_window w;
	socklen_t size = sizeof w;

	set_option(fd, SOL_TCP, TCP_REPAIR, TCP_REPAIR_ON);
	SYS(getsockopt(fd, SOL_TCP, TCP_REPAIR_WINDOW, &w, &size));
	set_option(fd, SOL_TCP, TCP_REPAIR, TCP_REPAIR_OFF_NO_WP);
	return (int)(w.snd_wl1 - w.rcv_wup - w.rcv_wnd) > 0;
}

/* A receiver that has seen a segment behind a lost one runs out of memory, and takes its window back. */
FIXTURE(window_taken_back)
{
	struct sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
	struct sock_fprog filter = { 1, &drop };
	int listener = bound(SOCK_STREAM, "127.0.0.1", 0), out = connected(SOCK_STREAM, "127.0.0.1", port_of(listener)), in = accepted(listener);

	set_option(out, SOL_TCP, TCP_NODELAY, 1);
	put_pattern(out, 100 * 251);
	CHECK(events(in) == POLLIN);
	set_option(in, SOL_SOCKET, SO_RCVBUF, 1);
	SYS(setsockopt(in, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter));
	put_pattern(out, 4 * 251);
	set_option(in, SOL_SOCKET, SO_DETACH_FILTER, 0);
	put_pattern(out, 4 * 251);
	for (int tries = 0; !window_is_behind_last_update(in); tries++, usleep(10000))
		CHECK(tries < 1000);
	migration();
	set_option(in, SOL_SOCKET, SO_RCVBUF, 1 << 17);
	put(in, "more");
	CHECK(got(out, "more"));
	CHECK(got_pattern(in, 108 * 251));
}

/* As for receiving without a copy. */
FIXTURE(tcp_mapped)
{
	SYS(mmap(NULL, 4096, PROT_READ, MAP_SHARED, bound(SOCK_STREAM, "127.0.0.1", 0), 0));
	migration();
}

FIXTURE(ring_without_descriptor)
{
	struct tpacket_req ring = { 4096, 1, 2048, 2 };
	int fd = SYS(socket(AF_PACKET, SOCK_RAW, 0));

	SYS(setsockopt(fd, SOL_PACKET, PACKET_RX_RING, &ring, sizeof ring));
	SYS(mmap(NULL, 4096, PROT_READ, MAP_SHARED, fd, 0));
	close(fd);
	migration();
}

/* Its descriptor has the number in /number. */
FIXTURE(high_descriptor)
{
	struct rlimit limit;
	int number, pair[2];
	FILE *f = fopen("/number", "r");

	CHECK(f && fscanf(f, "%d", &number) == 1);
	SYS(getrlimit(RLIMIT_NOFILE, &limit));
	limit.rlim_cur = limit.rlim_max;
	SYS(setrlimit(RLIMIT_NOFILE, &limit));
	SYS(socketpair(AF_UNIX, SOCK_STREAM, 0, pair));
	SYS(dup2(pair[0], number));
	put(pair[1], "high");
	migration();
	CHECK(got(number, "high"));
}

/* As in Erlang between two accepts: the entry has fired, and its socket is ready for nothing. */
FIXTURE(one_shot_listener)
{
	struct epoll_event once = { EPOLLIN | EPOLLONESHOT }, seen;
	int set = SYS(epoll_create1(0)), listener = bound(SOCK_STREAM, "127.0.0.1", 0);

	SYS(epoll_ctl(set, EPOLL_CTL_ADD, listener, &once));
	connected(SOCK_STREAM, "127.0.0.1", port_of(listener));
	CHECK(epoll_wait(set, &seen, 1, 10000) == 1);
	accepted(listener);
	migration();
	connected(SOCK_STREAM, "127.0.0.1", port_of(listener));
	CHECK(events(listener) == POLLIN && epoll_wait(set, &seen, 1, 0) == 0);
	SYS(epoll_ctl(set, EPOLL_CTL_MOD, listener, &once));
	CHECK(epoll_wait(set, &seen, 1, 0) == 1);
}

/* As in Squid, which opens sockets as root with its own group, and in programs that ask for a netlink socket of datagrams. */
FIXTURE(socket_type_and_group)
{
	struct stat st;
	int netlink = SYS(socket(AF_NETLINK, SOCK_DGRAM, 0)), listener;

	SYS(bind(netlink, &(struct sockaddr){ AF_NETLINK }, sizeof(struct sockaddr)));
	SYS(setegid(13));
	listener = bound(SOCK_STREAM, "127.0.0.1", 0);
	migration();
	CHECK(get_option(netlink, SOL_SOCKET, SO_TYPE) == SOCK_DGRAM);
	CHECK(!fstat(listener, &st) && st.st_uid == 0 && st.st_gid == 13);
}
