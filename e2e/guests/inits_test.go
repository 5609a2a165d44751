package guests

// sysvHalted is what Debian's last init script prints.
const sysvHalted = "Will now halt"

var initSystems = []published{
	{name: "systemd-debian-12", template: debian12},
	{name: "systemd-debian-13", template: debian13},
	{name: "sysvinit", template: sysvinit, up: "pgrep cron && pgrep sshd", network: "/etc/init.d/networking restart", halted: sysvHalted},
}
