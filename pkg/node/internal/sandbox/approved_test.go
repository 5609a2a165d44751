package sandbox

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/hostpath"
)

func TestNoContainerGetsAMovedDirectory(t *testing.T) {
	must := func(all ...error) {
		t.Helper()
		if err := errors.Join(all...); err != nil {
			t.Fatal(err)
		}
	}
	host, srv := &Host{}, t.TempDir()
	host.cfg.DataDir = t.TempDir()
	admit := func(ctid, path string) error {
		source, err := hostpath.Open(path)
		must(err)
		defer source.Close()
		b := &Box{host: host}
		b.CTID, b.Spec.Binds = ctid, []cluster.Bind{{Source: path, MountPoint: "/mnt"}}
		return b.admitSource(b.Spec.Binds[0], source)
	}
	pub := srv + "/pub"
	must(os.Mkdir(pub, 0o755), admit("101", pub))
	must(os.Rename(pub, srv+"/first"), os.Mkdir(pub, 0o755), admit("101", pub)) // no guest can have done that

	must(admit("102", srv), admit("103", pub), os.Rename(pub, srv+"/second"), os.Mkdir(pub, 0o700))
	var refusal string
	for _, ctid := range []string{"104", "101"} {
		if refusal = fmt.Sprint(admit(ctid, pub)); !strings.Contains(refusal, "another directory than before") {
			t.Fatalf("container %s: %s", ctid, refusal)
		}
	}
	_, file, _ := strings.Cut(refusal, "remove ")
	must(os.Remove(strings.TrimSuffix(file, " on the node")), admit("104", pub), admit("101", pub))
}
