package importer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// vzdumpDir is where a vzdump archive has the container's configuration.
const vzdumpDir = "etc/vzdump"

// ctidRE finds the CTID in 101.conf, and in vzdump-lxc-101-DATE.tar and its like.
var ctidRE = regexp.MustCompile(`^(?:vzdump-(?:openvz-|lxc-)?)?([0-9]+)(?:[.-]|$)`)

// CTIDOfFiles returns the first CTID that the names of some files tell.
func CTIDOfFiles(files ...string) string {
	for _, file := range files {
		if found := ctidRE.FindStringSubmatch(filepath.Base(file)); found != nil {
			return found[1]
		}
	}
	return ""
}

// Describe finds the container in a root that was read from source. conf replaces its own configuration unless it is nil.
func (m *Options) Describe(root *rootfs.Root, source string, conf []byte) (*Source, error) {
	from, err := describeFiles(m, root, source, conf)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "%s: %v", source, err)
	}
	if from.Format == foreign.Proxmox {
		from.CTID = CTIDOfFiles(m.ConfFile, source)
	}
	return from, nil
}

// namedAsDump tells whether a root is an archive that the user calls a dump. Then vzdumpDir is not the guest's.
func namedAsDump(root *rootfs.Root, source, prefix string) bool {
	return root.Layout() == rootfs.Archive && strings.HasPrefix(filepath.Base(source), prefix)
}

// ownConfig returns the configuration that came with a root. It is never a file that the guest could have written.
func ownConfig(root *rootfs.Root, source string) (text []byte, err error) {
	if namedAsDump(root, source, "vzdump-lxc-") { // it was packed anew
		text, err = root.ReadFile(rootfs.VzdumpConfig, foreign.MaxConfig)
	} else {
		text, err = root.Config(foreign.MaxConfig)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return text, err
	}
	return nil, errors.New("it is a root without the configuration of a Proxmox, Incus or LXC container; give --conf. " +
		"For OpenVZ use 'import-openvz', for a backup 'restore-backup', and for an image 'template import'")
}

func describeFiles(m *Options, root *rootfs.Root, source string, conf []byte) (_ *Source, err error) {
	own := conf == nil
	if own {
		if conf, err = ownConfig(root, source); err != nil {
			return nil, err
		}
	}
	c, err := foreign.Parse(conf)
	if err != nil {
		return nil, fmt.Errorf("its configuration: %w", err)
	}
	if err := checkRootPath(c, root, source, own); err != nil {
		return nil, err
	}
	c.ObserveOwner(root.Owner())
	if err := mapOwners(root, c.IDs); err != nil {
		return nil, err
	}
	if err := checkVolumes(m, root, c, own); err != nil {
		return nil, err
	}
	dump := root.Layout() == rootfs.Vzdump || namedAsDump(root, source, "vzdump-")
	files := filesOf(root, dump)
	if !dump && len(c.PctBinds) > 0 { // vzdump packs no bind mount
		files = withoutBinds(files, c)
	}
	from := &Source{Container: c, Files: files}
	from.Firewall.Guest, err = root.Firewall(foreign.MaxConfig)
	return from, err
}

// mapOwners has a root translate its owners by the container's map if they are its host's. Else they are as the container sees them, or
// shifted as a whole. The guest can give any file away, so in doubt all of them count.
func mapOwners(root *rootfs.Root, ids foreign.IDMap) error {
	owner := root.Owner()
	if owner == 0 || len(ids) == 0 {
		return nil
	}
	root.MapIDs(ids.Guest)
	if owner >= cluster.IDRange && ids.Guest(owner, false) == 0 {
		return nil
	}
	var lead int // of the files that fit the map over those that fit the guest's view
	var rootOwns bool
	root.MapIDs(func(id uint32, _ bool) uint32 { return id })
	err := root.List(func(e *fstree.Entry) error {
		id := ids.Guest(e.UID, false)
		if id != fstree.Nobody {
			lead++
		}
		if e.UID < cluster.IDRange {
			lead--
		}
		rootOwns = rootOwns || id == 0
		return nil
	})
	if root.MapIDs(nil); rootOwns && lead >= 0 {
		root.MapIDs(ids.Guest)
	}
	return err
}

// checkVolumes refuses a source that lacks the files of a volume. An empty directory may be a volume that is not mounted.
func checkVolumes(m *Options, root *rootfs.Root, c *foreign.Container, own bool) error {
	var missing []foreign.Disk
	for _, d := range c.Disks {
		if !own || !d.Backup {
			missing = append(missing, d)
		}
	}
	if c.Format == foreign.Proxmox && len(missing) > 0 { // the others never hold a volume's files
		err := root.List(func(e *fstree.Entry) error {
			missing = slices.DeleteFunc(missing, func(d foreign.Disk) bool {
				return e.Path.Depth() == strings.Count(d.MountPoint, "/")+1 && "/"+e.Path.Parent().Text() == d.MountPoint
			})
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, d := range missing {
		if !slices.ContainsFunc(m.AllowEmpty, func(dir string) bool { return path.Clean(dir) == d.MountPoint }) {
			return fmt.Errorf("it lacks the files of the volume at %s (%s); import with --from, which copies all volumes, or give --allow-empty %[1]s", d.MountPoint, d.Parameter)
		}
		c.Note(d.Setting, "the source lacks its files")
	}
	return nil
}

// isVzdumps tells whether vzdump writes a file of that name.
func isVzdumps(p *fstree.Path) bool {
	return p.Depth() == 3 && (strings.HasPrefix(p.Name(), "pct.") || strings.HasPrefix(p.Name(), "vps.")) && p.Parent().Text() == vzdumpDir
}

// filesOf yields the entries of a root, but for vzdump's own if it is a dump.
func filesOf(root *rootfs.Root, dump bool) Files {
	return func(_ context.Context, add func(*fstree.Entry) error, _ func() error) error {
		if !dump {
			return root.Walk(add)
		}
		var dir *fstree.Entry // vzdumpDir, until the guest is seen to have a file in it
		return root.Walk(func(e *fstree.Entry) error {
			switch {
			case isVzdumps(e.Path) && !e.IsDir():
				return nil
			case isVzdumps(e.Link):
				return fmt.Errorf("%v is a hard link to %v, which vzdump replaces; make it a copy", e.Path, e.Link)
			case e.Path.Ancestor(2).Text() != vzdumpDir:
			case e.Path.Depth() == 2 && e.IsDir():
				dir = new(*e)
				return nil
			case dir != nil:
				if err := add(dir); err != nil {
					return err
				}
				dir = nil
			}
			return add(e)
		})
	}
}

// withoutBinds leaves out what 'pct mount' shows of the host's directories. Volumes inside them stay, with the directories that lead there.
func withoutBinds(files Files, c *foreign.Container) Files {
	points := slices.Clone(c.PctBinds)
	for _, d := range c.Disks {
		points = append(points, d.MountPoint)
	}
	deepest := 0
	for _, point := range points {
		deepest = max(deepest, strings.Count(point, "/"))
	}
	hosts := func(e *fstree.Entry) bool {
		name, bind := "/"+e.Path.Ancestor(deepest+1).Text(), ""
		for _, point := range c.PctBinds {
			if name != point && foreign.Within(name, point) && len(point) > len(bind) {
				bind = point
			}
		}
		return bind != "" && !slices.ContainsFunc(c.Disks, func(d foreign.Disk) bool {
			return foreign.Within(d.MountPoint, bind) && (foreign.Within(name, d.MountPoint) || e.IsDir() && foreign.Within(d.MountPoint, name))
		})
	}
	return func(ctx context.Context, add func(*fstree.Entry) error, accepted func() error) error {
		return files(ctx, func(e *fstree.Entry) error {
			if hosts(e) {
				return nil
			}
			return add(e)
		}, accepted)
	}
}
