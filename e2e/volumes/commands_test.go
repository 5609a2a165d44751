package volumes

import (
	"strings"
	"testing"
)

// A volume is detached, moved to a running container and deleted. Nothing of that touches a volume in use or under protection.
func TestVolumeCommands(t *testing.T) {
	for name, keys := range map[string]string{"dir": "layout=dir", "image": "layout=image", "shared": "storage=shared"} {
		t.Run(name, func(t *testing.T) {
			giver, receiver := "giver-"+name, "receiver-"+name
			create(t, giver, "--volume=data,mp=/data,size=32M,"+keys)
			create(t, receiver)
			expect(t, giver, "echo kept >/data/file; chown 33:44 /data/file", "")

			refused(t, "is in use", "volume", "detach", giver, "data")
			refused(t, "is in use", "volume", "move", giver, "data", receiver)
			refused(t, "is in use", "volume", "delete", giver, "data")
			do(t, "stop", giver, "--fast")
			do(t, "volume", "detach", giver, "data")
			do(t, "start", giver)
			expect(t, giver, "test ! -e /data/file", "")
			do(t, "volume", "attach", giver, "data", "/other")
			expect(t, giver, "cat /other/file", "kept")

			do(t, "stop", giver, "--fast")
			do(t, "set", giver, "--protect=yes")
			refused(t, "protected", "destroy", giver)
			refused(t, "protected", "volume", "move", giver, "data", receiver)
			do(t, "set", giver, "--protect=no")
			do(t, "volume", "move", giver, "data", receiver, "--mp=/srv/got", "--rename=got")
			expect(t, receiver, "cat /srv/got/file; stat -c %u:%g /srv/got /srv/got/file", "kept 0:0 33:44")
			if list := do(t, "volume", "list", giver); strings.Contains(list, "data") {
				t.Errorf("the giver still has\n%s", list)
			}

			do(t, "stop", receiver, "--fast")
			do(t, "volume", "delete", receiver, "got")
			for container, volume := range map[string]string{giver: "data", receiver: "got"} { // a new one of that name is empty
				do(t, "set", container, "--volume="+volume+",mp=/new,size=32M,"+keys)
				do(t, "start", container)
				expect(t, container, "grep -c ' /new ' /proc/mounts; ls -A /new", "1")
			}
		})
	}
}
