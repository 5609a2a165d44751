package container

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestCostlyFilesDoNotHoldTheStart(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	h.sh(c.CTID, `busybox mkdir /x /etc/network; for i in $(seq 1024); do busybox ln -s . /x/$i; done
		for i in $(seq 16); do echo 'source /x/*/*/*/*/none'; done >/etc/network/0
		for i in $(seq 100); do busybox ln /etc/network/0 /etc/network/$i; done; echo 'source *' >/etc/network/interfaces`)
	c.RunGen++
	h.must(h.r.Stop(t.Context(), c))
	c.RunGen++
	h.must(h.r.Start(t.Context(), c))
	if got := h.copyOf(c.CTID).Warning.Text; !strings.Contains(got, "too much work") {
		t.Errorf("the start warns of %q", got)
	}
}

// withBind gives c a directory of the host's root at /b.
func (h *host) withBind(c *cluster.Container) (dir string) {
	dir = filepath.Join(filepath.Dir(h.tar), "bind")
	h.must(os.Mkdir(dir, 0o755))
	c.Spec.Binds = []cluster.Bind{{Source: dir, MountPoint: "/b", NoIDMap: true}}
	return dir
}

func TestExecReadsWithTheGuestsRights(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	c.Spec.Application, c.Spec.Command = true, []string{"sleep", "1000"}
	dir := h.withBind(&c)
	h.must(errors.Join(os.WriteFile(dir+"/secret", []byte(`{"env":["A=secret"]}`), 0o600), os.WriteFile(dir+"/public", []byte(`{"env":["A=public"]}`), 0o644)))
	h.started(c)
	for file, want := range map[string]string{"secret": "", "public": "public"} {
		h.sh(c.CTID, "busybox ln -sf /b/"+file+" /etc/vzcluster-image.json")
		if got := h.sh(c.CTID, "echo $A"); got != want {
			t.Errorf("%s: exec has %q", file, got)
		}
	}
}

func TestExecStartsInTheUsersOwnDirectory(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	c.Spec.Application, c.Spec.Command, c.Spec.User, c.Spec.WorkDir = true, []string{"sleep", "1000"}, "1000", "/home/app"
	h.started(c)
	h.sh(c.CTID, "busybox chown 1000:1000 /home; busybox chmod 700 /home")
	if got := h.sh(c.CTID, "pwd"); got != c.Spec.WorkDir {
		t.Errorf("exec starts in %s", got)
	}
}

func TestMountPointsAreMadeWithTheGuestsRights(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	dir := h.withBind(&c)
	h.must(errors.Join(os.Mkdir(dir+"/closed", 0o700), os.Mkdir(dir+"/closed/open", 0), os.Chmod(dir+"/closed/open", 0o777)))
	h.started(c)
	h.sh(c.CTID, `busybox mkdir /m /private; mount --bind /b /m; busybox chown 7:7 /private; busybox chmod 500 /private`)
	attach := func(mountPoint string) error {
		c.SpecGen, c.AttachmentsBefore = c.SpecGen+1, &cluster.Attachments{Binds: c.Spec.Binds}
		c.Spec.Volumes = []cluster.Volume{{Name: "v", MountPoint: mountPoint, Bytes: 16 << 20}}
		return h.r.Apply(t.Context(), c)
	}
	for _, name := range []string{"/mine", "/closed/open/mine"} {
		err := attach("/m" + name + "/v")
		if _, missing := os.Lstat(dir + name); err == nil || missing == nil {
			t.Errorf("%s was made on the host: %v", name, err)
		}
	}
	h.must(attach("/private/new/v"))
	if got := h.sh(c.CTID, "stat -c %u:%g:%a /private/new"); got != "0:0:755" {
		t.Errorf("a new directory has %s", got)
	}
}

func TestRootOverridesItsUsersPermissions(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	c.Spec.Application, c.Spec.Command = true, []string{"sleep", "1000"}
	h.started(c)
	h.sh(c.CTID, `echo '{"env":["A=image"]}' >/etc/vzcluster-image.json; busybox mkdir -p /srv /own /t; rm /.vzcluster-init
		mount -t tmpfs none /t; busybox mkdir /t/u; busybox chmod 700 /srv /t/u /etc/vzcluster-image.json; busybox chmod 555 /
		busybox chown 33:33 /srv /t/u /etc/vzcluster-image.json; busybox chown 7:7 /own`)
	if got := h.sh(c.CTID, "echo $A"); got != "image" {
		t.Errorf("exec has %q", got)
	}
	c.SpecGen, c.AttachmentsBefore = 2, &cluster.Attachments{}
	c.Spec.Volumes = []cluster.Volume{{Name: "v", MountPoint: "/t/u/v", Bytes: 16 << 20}}
	h.must(h.r.Apply(t.Context(), c))
	c.AttachmentsBefore = nil
	for _, s := range [][3]string{{"0", "/srv/new", "0:0"}, {"7:8", "/own/new/dir", "7:8"}} {
		c.Spec.User, c.Spec.WorkDir = s[0], s[1]
		h.rebooted(&c)
		if got := h.sh(c.CTID, "stat -c %u:%g "+s[1]); got != s[2] {
			t.Errorf("%s belongs to %s", s[1], got)
		}
	}
}

func (h *host) rebooted(c *cluster.Container) {
	h.t.Helper()
	c.RunGen, c.Force = c.RunGen+1, true
	h.must(h.r.Stop(h.t.Context(), *c))
	c.RunGen++
	h.must(h.r.Start(h.t.Context(), *c))
}

func TestStartWarnsOfFilesThatItCannotRead(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.must(os.WriteFile(h.withBind(&c)+"/secret", []byte("x"), 0o600))
	h.started(c)
	h.sh(c.CTID, `busybox mkdir -p /var/lib/cloud/seed/nocloud; busybox ln -s /b/secret /var/lib/cloud/seed/nocloud/meta-data; busybox ln -s /b/secret /etc/dhcpcd.conf`)
	h.rebooted(&c)
	if got := h.copyOf(c.CTID).Warning.Text; !strings.Contains(got, "/b/secret") || !strings.Contains(got, "meta-data") {
		t.Errorf("the start warns of %q", got)
	}
}

func TestNamesThatCannotBeWritten(t *testing.T) {
	for name, prepare := range map[string]string{"with a record": "true", "without one": "busybox rm /etc/vzcluster-names.json"} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.must(h.r.Sweep(t.Context(), nil))
			c := h.container("101")
			h.started(c)
			h.sh(c.CTID, prepare+"; busybox truncate -s 17M /etc/hosts")
			c.RunGen, c.Force = c.RunGen+1, true
			h.must(h.r.Stop(t.Context(), c))
			run := func(task cluster.Task) cluster.TaskResult {
				t.Helper()
				c.Task = task
				result := h.runTask(t.Context(), c)
				if result.Error != "" {
					t.Fatalf("%s: %s", task.Kind, result.Error)
				}
				c.CloseTask(result, task.Began)
				return result
			}
			run(cluster.Task{ID: 1, Open: true, Kind: cluster.TaskSnapshot, Snapshot: "s"})
			c.Spec.Hostname = "renamed"
			if got := run(cluster.Task{ID: 2, Open: true, Kind: cluster.TaskRestoreSnapshot, Snapshot: "s"}).Warning; !strings.Contains(got, "host name") {
				t.Errorf("the restore warns of %q", got)
			}
			h.rebooted(&c)
			if got := h.copyOf(c.CTID).Warning.Text; !strings.Contains(got, "host name") {
				t.Errorf("the start warns of %q", got)
			}
			h.sh(c.CTID, ": >/etc/hosts")
			h.rebooted(&c)
			if got, warning := h.sh(c.CTID, "cat /etc/hostname"), h.copyOf(c.CTID).Warning.Text; got != "renamed" || warning != "" {
				t.Errorf("with a short file its name is %q, and the start warns of %q", got, warning)
			}
		})
	}
}

func TestStartWarnsOfOutdatedNames(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	h.sh(c.CTID, "busybox truncate -s 17M /etc/hosts")
	c.Spec.Hostname = "renamed"
	h.rebooted(&c)
	if got := h.copyOf(c.CTID).Warning.Text; !strings.Contains(got, "/etc/hosts is larger") {
		t.Errorf("the start warns of %q", got)
	}
}

func TestApplicationStartsWithoutItsAccounts(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	c.Spec.Application, c.Spec.Command = true, []string{"sleep", "1000"}
	h.started(c)
	h.sh(c.CTID, `for i in $(seq 20000); do echo "student$i:x:$i:100:Student Number $i:/home/student$i:/bin/sh"; done >>/etc/passwd`)
	h.rebooted(&c)
	if got := h.copyOf(c.CTID).Warning.Text; !strings.Contains(got, "/etc/passwd") || !strings.Contains(got, "groups") {
		t.Errorf("the start warns of %q", got)
	}
}
