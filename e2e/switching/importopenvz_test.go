package switching

import "testing"

const config = `# saved on Windows
ONBOOT="yes"
PHYSPAGES="0:128M"
SWAPPAGES='0:64M'
KMEMSIZE="14372700:14790164"  # of old
DISKSPACE="2G:2.2G"
VE_PRIVATE="/vz/private/$VEID"
HOSTNAME=old.example.test
NAME="legacy"
IP_ADDRESS="10.77.1.30"
DESCRIPTION="$(touch executed)"
`

func TestImportOpenVZ(t *testing.T) {
	play(t, []step{
		{"{ printf '\\xef\\xbb\\xbf'; sed 's/$/\\r/'; } >301.conf <<'END'\n" + config + "END", 0, `^$`},
		{`mkdir -p private/301 && cd private/301 && tar xf $TEMPLATES/busybox.tar && echo mine >data && chown 1234:5678 data && ln data data2 && mknod dev/ram0 b 1 0`, 0, `^$`},
		{`vzctl-cluster import-openvz --conf 301.conf --private private/301 --dry-run && vzctl status 301`, 0, `KMEMSIZE.*deleted`},
		{`vzctl-cluster import-openvz --conf 301.conf --private private/301`, 0, `^no equivalent: KMEMSIZE[^\n]*\nno equivalent: VE_PRIVATE[^\n]*\n.*legacy.* is running`},
		{`vzctl exec legacy 'hostname; stat -c %u:%g:%h /data; ip -o -4 addr show eth0'`, 0, `^old.example.test\n1234:5678:2\n.*10.77.1.30/16`},
		{`vzlist -H -o physpages.l,swappages.l,description 301 && ! test -e executed`, 0, `^ +32768 +16384 \$\(touch executed\)$`},
		{`vzctl-cluster import-openvz --conf 301.conf --private private/301`, 4, `exists already`},
		{`vzctl-cluster destroy 301 --force`, 0, `gone`},

		{`mkdir private/301/etc/vzdump && cp 301.conf private/301/etc/vzdump/vps.conf && tar cC private/301 . | lzop >vzdump-openvz-100-2015_01_01-00_00_00.tar.lzo`, 0, `^$`},
		{`vzctl-cluster import-openvz vzdump-openvz-100-*`, 2, `--as`},
		{`head -c 500000 vzdump-openvz-100-* | vzctl-cluster import-openvz - --as 302`, 2, `incomplete`},
		{`vzctl-cluster import-openvz vzdump-openvz-100-* --as 302 --ram 64M --ipadd 10.77.1.31 -j`, 0, `"state": "running".*"parameter": "KMEMSIZE"`},
		{`vzctl exec 302 'cat /data; ls -d /etc/vz*'; vzlist -H -o physpages.l,ip 302`, 0, `mine.*16384 10.77.1.31$`},
		{`vzctl-cluster import-openvz $TEMPLATES/busybox.tar --as 303`, 2, `no vzdump archive`},
		{`echo DISKSPACE=lots >303.conf; vzctl-cluster import-openvz --conf 303.conf --private private/301`, 2, `DISKSPACE="lots".*--diskspace`},
		{`vzctl-cluster destroy 302 --force`, 0, `gone`},
		{`echo DISABLED=yes >304.conf; vzctl-cluster import-openvz --conf 304.conf --private private/301 && vzctl-cluster destroy 304`, 0, `imported and is stopped.*gone`},
	})
}

func TestTemplateForms(t *testing.T) {
	play(t, []step{
		{`mkdir debian-12 && tar xf $TEMPLATES/busybox.tar -C debian-12 && tar c debian-12 | xz -0 | vzctl-cluster template import wrapped -`, 0, `was imported`},
		{`vzctl-cluster create 401 --ostemplate wrapped --on n2 --start && vzctl-cluster template remove wrapped`, 0, `was removed`},
		{`vzctl-cluster migrate 401 --to n1 && vzctl exec 401 cat /www/index.html`, 0, `It works`},
		{`vzctl-cluster template import wrapped debian-12/www`, 2, `no root file system`},
		{`vzctl-cluster template import wrapped debian-12 && vzctl-cluster template remove wrapped`, 0, `was removed`},
		{`vzctl-cluster destroy 401 --force`, 0, `gone`},
	})
}
