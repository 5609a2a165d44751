package mappings

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// CRIU describes a process's program by the entry of a descriptor for the same file, if there is one. With O_PATH that cannot be made
// the program again. systemd holds its executor so, and every login session has a process that runs it.

// Save implements [carry.Saver]: it finds the programs that are also open.
func (u *Unit) Save(g *carry.Guest) error {
	if g.CRIUHas("path-descriptors") {
		return nil
	}
	all, err := g.Processes()
	if err != nil {
		return err
	}
	programs := map[string]bool{}
	for _, p := range all {
		exe, _ := os.Readlink(p.Proc("exe"))
		programs[exe] = true
	}
	return g.EachFile("/", func(f carry.File) error {
		if programs[f.Link] {
			u.openPrograms = append(u.openPrograms, strings.TrimSuffix(f.Link, " (deleted)"))
		}
		return nil
	})
}

// Dumped implements [carry.Editor]: such a descriptor is restored as read-only.
func (u *Unit) Dumped(_ *carry.Guest, images string) error {
	if len(u.openPrograms) == 0 {
		return nil
	}
	img, err := criuimg.Open(filepath.Join(images, "files.img"), &fdinfo.FileEntry{})
	if err != nil {
		return err
	}
	for _, f := range img.Entries {
		if reg := f.GetReg(); slices.Contains(u.openPrograms, reg.GetName()) {
			*reg.Flags &^= unix.O_PATH
		}
	}
	return img.Save()
}
