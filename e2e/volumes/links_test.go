package volumes

import (
	"strings"
	"testing"
)

func TestGuestCannotRedirectABindMount(t *testing.T) {
	onHost(t, "n1", "mkdir -p /vz/srv/pub/www /vz/secret/www; echo key >/vz/secret/key; chmod 700 /vz/secret")
	defer onHost(t, "n1", "rm -r /vz/srv /vz/secret")
	create(t, "up", "--bind=/vz/srv:/share")
	create(t, "pub", "--bind=/vz/srv/pub:/pub")
	create(t, "www", "--bind=/vz/srv/pub/www:/www,shared")
	do(t, "exec", "up", "--", "sh", "-c", "mv /share/pub /share/old; ln -s /vz/secret /share/pub")

	refused(t, "/vz/srv/pub", "migrate", "www", "--to=n2")
	for _, name := range []string{"pub", "www"} {
		do(t, "stop", name, "--force")
		refused(t, "symbolic link", "start", name)
		says(t, "symbolic link", "show", name)
	}
	refused(t, "symbolic link", "set", "up", "--bind=/vz/srv/pub:/second")

	do(t, "exec", "up", "--", "sh", "-c", "rm /share/pub; mv /share/old /share/pub")
	do(t, "start", "pub")
}

func TestGuestCannotMoveADirectoryOntoABindMount(t *testing.T) {
	const forget = "grep -l /vz/tank/pub /vz/lib/binds/[0-9a-f]*.json | xargs rm -f"
	for name, secret := range map[string]string{"mount": "mount -t tmpfs none", "unreadable": "chmod 700"} {
		t.Run(name, func(t *testing.T) {
			onHost(t, "n1", "mkdir -p /vz/tank/pub /vz/tank/secret; chmod 777 /vz/tank; "+secret+" /vz/tank/secret")
			defer onHost(t, "n1", "umount -l /vz/tank/pub || true; rm -r /vz/tank; "+forget)
			create(t, "pub", "--bind=/vz/tank/pub:/pub")
			create(t, "up", "--bind=/vz/tank:/share,idmap=no")
			do(t, "restart", "pub", "--fast")
			do(t, "exec", "up", "--", "sh", "-c", "mv /share/pub /share/old; mv /share/secret /share/pub")
			do(t, "stop", "up", "--force")
			do(t, "stop", "pub", "--force")
			refused(t, "another directory than before", "start", "pub")
			refused(t, "another directory than before", "create", "copy", "--ostemplate=busybox", "--on=n1", "--bind=/vz/tank/pub:/pub", "--start", "--dry-run")
			for _, order := range []string{"create copy --ostemplate=busybox --bind=/vz/tank/pub:/pub", "create copy --ostemplate=busybox --bind=/vz/tank/pub:/pub --dry-run",
				"create copy --count=2 --ostemplate=busybox --bind=/vz/tank/pub:/pub", "clone pub copy"} {
				r, err := c.CLI(t.Context(), strings.Fields(order+" --on=n1 --diskspace=64M")...)
				if left := do(t, "list", "-a"); err != nil || r.Code != 4 || !strings.Contains(r.Stderr, "if this one is right, remove") || strings.Contains(left, "copy") {
					t.Fatalf("%s: %+v, %v\n%s", order, r, err, left)
				}
			}
			onHost(t, "n1", forget)
			do(t, "start", "pub")
		})
	}
}
