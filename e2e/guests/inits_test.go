package guests

var initSystems = []published{
	{name: "systemd-debian-13", template: debian13},
}
