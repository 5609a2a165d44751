package application

import (
	"bytes"
	"debug/elf"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// Reaper is process 1: a copy of the host's catatonit. It collects orphans, passes signals on to the application, and ends as that does.
const Reaper = "/.vzcluster-init"

// Install writes the image's configuration and the reaper into a new root, whose root user is owner. image may be nil.
func Install(dir string, owner uint32, image *cluster.Image) error {
	if image != nil {
		text, err := json.Marshal(image)
		if err == nil {
			err = guestfs.Within(dir, owner, func(root *guestfs.Root) error { return root.Replace(configFile, string(text)+"\n", 0o644) })
		}
		if err != nil {
			return err
		}
	}
	return installReaper(dir, owner)
}

func installReaper(dir string, owner uint32) error {
	file, err := exec.LookPath("catatonit")
	if err != nil {
		return errors.New("this node lacks catatonit, which is process 1 of application containers; install that package")
	}
	program, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if e, err := elf.NewFile(bytes.NewReader(program)); err != nil || slices.ContainsFunc(e.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		return fmt.Errorf("this node's %s is not linked statically, and so would not run in a container; install the distribution's package", file)
	}
	return guestfs.Within(dir, owner, func(root *guestfs.Root) error { return root.Replace(Reaper, string(program), 0o755) })
}

// Find is [Resolve] for the root in a directory. It changes nothing.
func Find(spec cluster.Spec, dir string) (p Process, err error) {
	err = guestfs.Within(dir, 0, func(root *guestfs.Root) error {
		image, err := ImageOf(root)
		if err == nil {
			p, err = Resolve(spec, image, root)
		}
		return err
	})
	return p, err
}

// Prepare is [Find] for a start. It replaces a reaper that the guest has removed.
func Prepare(c cluster.Container, dir string) (Process, error) {
	p, err := Find(c.Spec, dir)
	if _, missing := os.Lstat(dir + Reaper); err == nil && missing != nil && p.Args[0] == Reaper {
		err = installReaper(dir, c.IDBase)
	}
	return p, err
}

// SettingsIn is [Settings] for the root of a running container. Of a damaged configuration it takes nothing.
func SettingsIn(c cluster.Container, dir string) cluster.Image {
	var image cluster.Image
	_ = guestfs.Within(dir, c.IDBase, func(root *guestfs.Root) (err error) {
		image, err = ImageOf(root)
		return err
	})
	return Settings(c.Spec, image)
}

// HasWorkDir tells whether the root of a running container has the working directory of s.
func HasWorkDir(c cluster.Container, dir string, s cluster.Image) (found bool) {
	_ = guestfs.Within(dir, c.IDBase, func(root *guestfs.Root) error {
		info := root.Stat(s.WorkDir)
		found = info != nil && info.IsDir()
		return nil
	})
	return found
}

// DataInRoot returns a directory in which the image keeps data, if that has files and lies on no volume.
func DataInRoot(spec cluster.Spec, dir string) (found string, err error) {
	err = guestfs.Within(dir, 0, func(root *guestfs.Root) error {
		image, _ := parseImage(root.Peek(configFile)) // a rebuild is the way out of that
		for _, data := range image.Volumes {
			if !spec.Mounts(data) && slices.ContainsFunc(root.List(data), func(name string) bool { return !spec.Mounts(data + "/" + name) }) {
				found = data
			}
		}
		return nil
	})
	return found, err
}
