package foreign

import (
	"fmt"
	"strings"
	"testing"
)

// What the guest finds at /mnt: its bind mount, or the reason why it has none.
func TestBindMountsKeepTheirOwners(t *testing.T) {
	const (
		pct   = "rootfs: x\nunprivileged: 1\nmp0: /srv,mp=/mnt"
		lxc   = "lxc.idmap = u 0 200000 65536\nlxc.idmap = g 0 300000 65536\nlxc.rootfs.path = dir:/d/root\nlxc.mount.entry = "
		incus = "config: {}\nexpanded_config:\n  %s\nexpanded_devices:\n  root: {type: disk, path: /}\n  d: {type: disk, source: /srv, path: /mnt, %s}\n"
		ids   = "volatile.idmap.current: '" + incusMap + "'"
	)
	for text, want := range map[string]string{
		pct:                            "/srv:/mnt,idmap=100000",
		pct + ",ro=1,shared=1":         "/srv:/mnt:ro,shared,idmap=100000",
		pct + ",idmap=passthrough":     "/srv:/mnt",
		pct + ",idmap=u:33:1033:1":     "/srv:/mnt,idmap=u:0:100000:33+u:33:1033:1+u:34:100034:65502+g:0:100000:65536",
		pct + ",idmap=u:33:100001:1":   "unmapped",
		"rootfs: x\nmp0: /srv,mp=/mnt": "/srv:/mnt",
		pct + "\nlxc.idmap: u 0 100000 1000\nlxc.idmap: g 0 100000 1000\nlxc.idmap: u 1000 1000 1\nlxc.idmap: g 1000 1000 1": "/srv:/mnt,idmap=b:0:100000:1000+b:1000:1000:1",

		lxc + "/srv mnt none bind":                       "/srv:/mnt,idmap=u:0:200000:65536+g:0:300000:65536",
		lxc + "/srv /d/root/mnt none bind,ro,rw":         "/srv:/mnt,idmap=u:0:200000:65536+g:0:300000:65536",
		lxc + "/srv mnt none bind,ro,idmap=container":    "/srv:/mnt:ro",
		lxc + "/srv mnt none bind,idmap=/proc/1/ns/user": "unmapped",
		lxc + "/srv mnt none rbind,noexec":               "without the mounts below it, noexec",
		lxc + "/srv /mnt none bind":                      "LXC ignores",
		lxc + "/srv mnt none bind,relative":              "at /mnt the guest finds what its own root has",
		lxc + "/srv/f mnt none bind,create=file":         "at /mnt the guest finds what its own root has",
		lxc + "/srv proc/x none bind":                    "at /proc/x the guest finds what its own root has",
		lxc + "/srv mnt none bind,optional":              "optional",

		fmt.Sprintf(incus, ids, ""):                        "/srv:/mnt,idmap=1000000",
		fmt.Sprintf(incus, ids, "shift: 'true'"):           "/srv:/mnt",
		fmt.Sprintf(incus, ids, "required: 'false'"):       "optional",
		fmt.Sprintf(incus, "a: b", ""):                     "unmapped",
		fmt.Sprintf(incus, "security.privileged: '1'", ""): "/srv:/mnt",
	} {
		c, err := translate(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		got := fmt.Sprint(c.Notes)
		switch {
		case len(c.Unmapped) > 0:
			got = "unmapped"
		case len(c.Optional) > 0:
			got = "optional"
		case want[0] == '/' && len(c.Spec.Binds) == 1:
			got = c.Spec.Binds[0].String()
		}
		if want[0] == '/' && got != want || !strings.Contains(got, want) {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestSizeFollowsTheFiles(t *testing.T) {
	c, err := Parse([]byte("rootfs: x,size=50M\nmp0: y,mp=/a,size=32M\nmp1: z,mp=/b,size=1G\n"))
	if err == nil {
		err = c.Complete(Usage{"/": 80 << 20, "/a": 40 << 20, "/b": 40 << 20}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(c.Spec.Resources.DiskBytes>>20, c.Spec.Volumes[0].Bytes>>20, c.Spec.Volumes[1].Bytes>>20, " ", noted(c))
	if got != "112 64 1024 mp0, network, size of the root" {
		t.Error(got)
	}
}
