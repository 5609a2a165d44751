package volumes

import "testing"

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

func TestGuestCannotMoveAMountOntoABindMount(t *testing.T) {
	onHost(t, "n1", "mkdir -p /vz/tank/pub /vz/tank/secret; mount -t tmpfs none /vz/tank/secret")
	defer onHost(t, "n1", "umount -l /vz/tank/pub || umount -l /vz/tank/secret; rm -r /vz/tank")
	create(t, "pub", "--bind=/vz/tank/pub:/pub")
	create(t, "up", "--bind=/vz/tank:/share")
	do(t, "exec", "up", "--", "sh", "-c", "rmdir /share/pub; mv /share/secret /share/pub")
	do(t, "stop", "up", "--force")
	do(t, "stop", "pub", "--force")
	refused(t, `was mounted on "/vz/tank/secret"`, "start", "pub")
	onHost(t, "n1", "rm /run/vzcluster/exposed-mounts/*")
	do(t, "start", "pub")
}
