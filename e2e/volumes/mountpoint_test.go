package volumes

import "testing"

func TestMountPointIsNoIdentity(t *testing.T) {
	const dir, bind, bare = "/vz/late", "--bind=/vz/late:/media,shared", "nothing is mounted on /vz/late"
	mount := "mount --bind " + t.TempDir() + " " + dir
	for _, node := range []string{"n1", "n2"} {
		onHost(t, node, "mkdir "+dir)
		defer onHost(t, node, "umount -l "+dir+" || true; rm -r "+dir)
	}
	t.Run("mounted elsewhere", func(t *testing.T) {
		onHost(t, "n2", mount)
		defer onHost(t, "n2", "umount "+dir)
		create(t, "plain")
		refused(t, bare, "create", "second", "--ostemplate=busybox", "--ram=64M", "--cpus=0.1", "--diskspace=64M", "--dry-run", "--on=n1", bind)
		refused(t, bare, "set", "plain", bind)
	})
	t.Run("mounted nowhere", func(t *testing.T) {
		create(t, "early", bind)
		says(t, dir, "node", "show", "n1")
		do(t, "stop", "early", "--force")
		onHost(t, "n1", mount)
		defer onHost(t, "n1", "umount "+dir)
		do(t, "start", "early")
	})
	t.Run("unmounted", func(t *testing.T) {
		onHost(t, "n1", mount)
		create(t, "first", bind)
		create(t, "next")
		do(t, "stop", "first", "--force")
		onHost(t, "n1", "umount "+dir)
		refused(t, bare, "set", "first", "--bind-accept")
		onHost(t, "n1", "touch "+dir+"/.vzcluster-id")
		refused(t, "for one of those", "set", "next", bind)
		says(t, dir, "set", "first", "--bind-accept")
		do(t, "set", "next", bind)
	})
}
