/* Terminals and tun devices. */
/* create: --device tun --device fuse */
#include "probe.h"
#include <asm/termbits.h>
#include <linux/if_tun.h>
#include <sys/ioctl.h>

static int master, slave;

static void open_terminal(void)
{
	master = SYS(posix_openpt(O_RDWR | O_NOCTTY)), SYS(unlockpt(master)), slave = SYS(ioctl(master, TIOCGPTPEER, O_RDWR | O_NOCTTY));
}

static void keeps_settings(int fd, int speed)
{
	struct winsize size = { 11, 22, 33, 44 }, shown;
	struct termios2 set, now;

	SYS(ioctl(fd, TCGETS2, &set));
	set.c_iflag ^= IUTF8 | IXANY | INLCR, set.c_oflag ^= OLCUC | TAB3, set.c_lflag ^= EXTPROC | TOSTOP | NOFLSH, set.c_line = 3;
	set.c_cflag = (set.c_cflag & ~CBAUD) | speed | CSTOPB | CRTSCTS, set.c_ispeed = set.c_ospeed = 12345;
	for (int i = 0; i < NCCS; i++)
		set.c_cc[i] = 100 + i;
	SYS(ioctl(fd, TCSETS2, &set)), SYS(ioctl(fd, TIOCSSOFTCAR, &(int){ 1 })), SYS(ioctl(fd, TCGETS2, &set)), SYS(ioctl(fd, TIOCSWINSZ, &size));
	migration();
	CHECK(!ioctl(fd, TIOCGWINSZ, &shown) && !memcmp(&size, &shown, sizeof size));
	CHECK(!ioctl(fd, TCGETS2, &now) && !memcmp(&set, &now, sizeof(struct termios)));
	CHECK(set.c_ispeed == now.c_ispeed && set.c_ospeed == now.c_ospeed);
}

CARRIED(terminal_settings) { open_terminal(), keeps_settings(slave, B9600); }
CARRIED(terminal_speed) { open_terminal(), keeps_settings(slave, BOTHER); }
CARRIED(settings_without_slave) { keeps_settings(SYS(posix_openpt(O_RDWR | O_NOCTTY)), B9600); }

CARRIED(terminal_lock)
{
	int locked;

	open_terminal(), put(slave, "x"), SYS(ioctl(master, TIOCSPTLCK, &(int){ 1 }));
	migration();
	CHECK(!ioctl(master, TIOCGPTLCK, &locked) && locked);
	CHECK(got(master, "x"));
}

CARRIED(terminal_hung_up)
{
	open_terminal(), close(master);
	migration();
	CHECK(got(slave, "")), FAILS(EIO, write(slave, "x", 1));
}

CARRIED(terminal_owner)
{
	struct stat st;

	open_terminal(), SYS(fchown(slave, 5, 6)), SYS(fchmod(slave, 0602));
	migration();
	CHECK(!fstat(slave, &st) && st.st_uid == 5 && st.st_gid == 6 && st.st_mode == (S_IFCHR | 0602));
}

CARRIED(master_suspended)
{
	open_terminal(), SYS(fcntl(master, F_SETFL, O_NONBLOCK)), SYS(ioctl(master, TCXONC, TCOOFF));
	migration();
	FAILS(EAGAIN, write(master, "x\n", 2));
	SYS(ioctl(master, TCXONC, TCOON)), put(master, "y\n"), CHECK(got(slave, "y\n"));
}

CARRIED(simulated_input)
{
	open_terminal(), SYS(ioctl(slave, TIOCSCTTY, 0)), signal(SIGHUP, SIG_IGN);
	IF_PRESENT(ioctl(slave, TIOCSTI, "\n"));
	migration();
	CHECK(got(slave, "\n"));
}

REFUSED(line_discipline, "descriptor", "line discipline") { open_terminal(); NEEDS(ioctl(slave, TIOCSETD, &(int){ 27 /* N_NULL */ })); }

DENIED(terminal_of_the_host)
{
	open_terminal();
	FAILS(EPERM, ioctl(slave, TIOCSLCKTRMIOS, &(struct termios){ 0 })), FAILS(EPERM, ioctl(slave, TIOCVHANGUP));
	close(master), close(slave);
}

REFUSED(fuse_device, "device", "/dev/fuse") { SYS(open("/dev/fuse", O_RDWR)); }

static int tun(const char *name)
{
	struct ifreq request = { .ifr_flags = IFF_TUN | IFF_NO_PI };
	int fd = SYS(open("/dev/net/tun", O_RDWR));

	strcpy(request.ifr_name, name), SYS(ioctl(fd, TUNSETIFF, &request));
	return fd;
}

REFUSED(tun_offloads, "network", "TUNSETOFFLOAD") { SYS(ioctl(tun("offloads"), TUNSETOFFLOAD, TUN_F_CSUM)); }
REFUSED(tun_link_type, "network", "another link type") { SYS(ioctl(tun("type"), TUNSETLINK, 512 /* ARPHRD_PPP */)); }
REFUSED(tun_carrier, "network", "carrier turned off") { SYS(ioctl(tun("carrier"), TUNSETCARRIER, &(int){ 0 })); }
REFUSED(tun_debug, "network", "message level of \"debug\"") { SYS(ioctl(tun("debug"), TUNSETDEBUG, 7)); }
