package container

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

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
