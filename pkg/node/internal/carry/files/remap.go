package files

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/regfile"
	remap "github.com/checkpoint-restore/go-criu/v7/crit/images/remap-file-path"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Dumped implements [carry.Editor].
func (u *Unlinked) Dumped(g *carry.Guest, images string) error {
	linked := func(r *remap.RemapFilePathEntry) bool { return r.GetRemapType() == remap.RemapType_LINKED }
	remaps, err := criuimg.Open(filepath.Join(images, "remap-fpath.img"), &remap.RemapFilePathEntry{})
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil || !slices.ContainsFunc(remaps.Entries, linked) {
		return err
	}
	files, err := criuimg.Open(filepath.Join(images, "files.img"), &fdinfo.FileEntry{})
	if err != nil {
		return err
	}
	byID := map[uint32]*regfile.RegFileEntry{}
	for _, f := range files.Entries {
		if f.Reg != nil {
			byID[f.GetId()] = f.Reg
		}
	}
	for _, r := range remaps.Entries {
		if !linked(r) {
			continue
		}
		file, link := byID[r.GetOrigId()], byID[r.GetRemapId()].GetName()
		name := u.resolve(g, link)
		if file == nil || name == "" {
			return fmt.Errorf("the deleted file %q has no other name in its mount", file.GetName())
		}
		file.Name, u.Links = &name, append(u.Links, link)
	}
	remaps.Entries = slices.DeleteFunc(remaps.Entries, linked)
	return errors.Join(files.Save(), remaps.Save())
}

// resolve returns a lasting name of the file that a temporary link leads to.
func (u *Unlinked) resolve(g *carry.Guest, link string) string {
	roots, _ := g.Roots() // the freeze has listed the processes
	for _, p := range roots {
		if st, err := p.Lstat(link); err == nil {
			return u.otherName(g, link, st)
		}
	}
	return ""
}
