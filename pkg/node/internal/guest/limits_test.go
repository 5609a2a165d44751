package guest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

func TestLimitOfScripts(t *testing.T) {
	limittest.Try(t, "scripts before systemd as init", func(t *testing.T, n int64) error {
		root, next := t.TempDir(), "/lib/systemd/systemd"
		for i := range n {
			script := fmt.Sprint("/script", i)
			if err := writeFile(root+script, "#!/bin/sh\nexec "+next); err != nil {
				t.Fatal(err)
			}
			next = script
		}
		if _, ok := FindInit(root, next).(*Systemd); !ok {
			return errors.New("not recognized")
		}
		return nil
	})
}

func TestManyInittabsTakeLittleMemory(t *testing.T) {
	limittest.Capped(t, func() {
		root := t.TempDir()
		err := writeFile(root+"/etc/inittab.d/lines", strings.Repeat(":::\n", 1<<18))
		for i := range 60 {
			err = errors.Join(err, os.Link(root+"/etc/inittab.d/lines", fmt.Sprint(root, "/etc/inittab.d/", i, ".tab")))
		}
		if err != nil {
			t.Fatal(err)
		}
		err = guestfs.Within(root, uint32(os.Getuid()), func(root *guestfs.Root) error {
			_, err := sysvinit{}.Examine(root, nil)
			return err
		})
		t.Log(err) // a slow machine may give up
	})
}

// Without a bound this takes minutes.
func TestVersionAmongManyNames(t *testing.T) {
	limittest.Capped(t, func() {
		root := t.TempDir()
		err := errors.Join(writeFile(root+"/lib/systemd/libsystemd-shared-255.so", ""), os.MkdirAll(root+"/usr/lib/d/systemd", 0o755))
		for i := range maxNames - 1 {
			err = errors.Join(err, os.Symlink("d", fmt.Sprint(root, "/usr/lib/", i)), os.Symlink("d", fmt.Sprint(root, "/usr/lib/d/systemd/", i)))
		}
		if got := SystemdIn(root, "/init").Version; err != nil || got != 255 {
			t.Errorf("version %d, %v", got, err)
		}
	})
}
