// Package mounts checks the mount namespaces of a container, and corrects CRIU's images of them.
package mounts

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/lxcfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Unit handles the mounts of one migration.
type Unit struct {
	Slaves  map[int]Slave // by mount id
	Deleted []Deleted

	external    func(ctid string) []string
	noSymlinks  map[int]bool // mounts with nosymfollow, by id
	credentials map[uint32]credentials
}

// NewUnit returns a unit. external lists the paths that a dump declares as external mounts.
func NewUnit(external func(ctid string) []string) *Unit { return &Unit{external: external} }

// Name implements [carry.Unit].
func (*Unit) Name() string { return "mounts" }

// namespace is a mount namespace as its first process sees it.
type namespace struct {
	process *carry.Process
	mounts  []*mountinfo.Info
}

// at returns the first mount at a path, or nil.
func (n namespace) at(path string) *mountinfo.Info {
	if i := slices.IndexFunc(n.mounts, func(m *mountinfo.Info) bool { return m.Mountpoint == path }); i >= 0 {
		return n.mounts[i]
	}
	return nil
}

// coversProc tells whether m is a file of lxcfs over one of /proc, which can take its place.
func (n namespace) coversProc(m *mountinfo.Info) bool {
	return m.FSType == lxcfs.FSType && slices.ContainsFunc(n.mounts, func(p *mountinfo.Info) bool { return p.ID == m.Parent && p.FSType == "proc" })
}

// namespaces returns at least init's, which comes first.
func namespaces(g *carry.Guest) (all []namespace, err error) {
	processes, err := g.Processes()
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{}
	for _, p := range processes {
		id, err := p.Namespace("mnt")
		if err != nil || seen[id] {
			continue
		}
		text, err := proc.ReadFile(p.Proc("mountinfo"))
		if err != nil { // it has exited
			continue
		}
		mounts, err := mountinfo.GetMountsFromReader(strings.NewReader(text), nil)
		if err != nil {
			return nil, err
		}
		seen[id], all = true, append(all, namespace{p, mounts})
	}
	if len(all) == 0 || all[0].at("/") == nil {
		return nil, errors.New("the mounts of init cannot be read")
	}
	return all, nil
}

// device is the number by which CRIU names a mount's file system.
func device(m *mountinfo.Info) uint32 { return uint32(m.Major)<<20 | uint32(m.Minor) }

func same(a, b *mountinfo.Info) bool {
	return a != nil && b != nil && device(a) == device(b) && a.Root == b.Root
}

// partOf tells whether m is a bind mount of a directory in a volume, or in another directory of the host.
func partOf(m, of *mountinfo.Info) bool {
	return of != nil && of.FSType != "cgroup2" && of.FSType != lxcfs.FSType && device(m) == device(of) && (of.Root == "/" || within(m.Root, of.Root))
}

// remade are the file systems that CRIU mounts anew.
var remade = []string{"proc", "sysfs", "devpts", "tmpfs", "mqueue", "devtmpfs"}

// Detect implements [carry.Detector].
func (u *Unit) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := namespaces(g)
	if err != nil {
		return nil, err
	}
	init, external := all[0], u.external(g.Container.CTID)
	whole := map[uint32]bool{device(init.at("/")): true} // file systems from which CRIU can bind any directory
	for _, n := range all {
		for _, m := range n.mounts {
			whole[device(m)] = whole[device(m)] || m.Root == "/" || slices.Contains(external, m.Mountpoint)
		}
	}
	saved, err := readCredentials(init)
	if err != nil {
		return nil, err
	}
	for _, n := range all {
		if !same(n.at("/"), init.at("/")) {
			found = append(found, n.process.Blocker("mount", "has a mount namespace with another root directory", "end it, or "+carry.RestartRemedy))
			continue
		}
		for _, m := range n.mounts {
			_, ok := saved[device(m)]
			if slices.Contains(external, m.Mountpoint) { // CRIU would take anything at that path for the host's mount
				ok = same(m, init.at(m.Mountpoint))
			} else {
				ok = ok || device(m) == device(init.at("/")) || (slices.Contains(remade, m.FSType) || n.coversProc(m)) && whole[device(m)] ||
					slices.ContainsFunc(external, func(path string) bool { return partOf(m, init.at(path)) })
			}
			if !ok {
				reason := fmt.Sprintf("has a file system of type %s mounted at %q", m.FSType, m.Mountpoint)
				remedy := "unmount it"
				if m.FSType == "tmpfs" && strings.HasSuffix(m.Mountpoint, "/tmp") {
					remedy = "give the service PrivateTmp=yes"
				}
				found = append(found, n.process.Blocker("mount", reason, remedy+", or "+carry.RestartRemedy))
			}
		}
	}
	hosts := map[uint32]bool{device(init.at("/")): true}
	for _, path := range external {
		if m := init.at(path); m != nil {
			hosts[device(m)] = true
		}
	}
	return append(found, oddMounts(g, all, hosts)...), nil
}

// Save implements [carry.Saver].
func (u *Unit) Save(g *carry.Guest) error {
	all, err := namespaces(g)
	if err != nil {
		return err
	}
	if len(all) > 1 {
		g.Require(u, "several mount namespaces")
	}
	if u.credentials, err = readCredentials(all[0]); err != nil {
		return err
	}
	u.noSymlinks, u.Slaves, u.Deleted = map[int]bool{}, map[int]Slave{}, nil
	for _, n := range all {
		for _, m := range n.mounts {
			if strings.Contains(m.Options, "nosymfollow") {
				u.noSymlinks[m.ID] = true
			}
			if isSlave(m) && m.FSType != lxcfs.FSType && g.Supported(u) {
				u.Slaves[m.ID] = Slave{n.process.PID, m.Mountpoint}
			}
			if n.showsDeleted(m) {
				u.saveDeleted(g, n.process, m.Mountpoint)
			}
			if _, ok := u.credentials[device(m)]; m.FSType == "ramfs" && !ok { // CRIU would restore it empty
				return fmt.Errorf("a ramfs was mounted at %q after the last check", m.Mountpoint)
			}
		}
	}
	return nil
}

// Restore implements [carry.Restorer].
func (u *Unit) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held {
		return nil
	}
	for _, d := range u.Deleted {
		if err := d.restore(g); err != nil {
			return fmt.Errorf("the source of the mount at %q: %w", d.Path, err)
		}
	}
	return u.restoreSlaves(g)
}

// Busy implements [carry.Waiter]. systemd builds a service's mounts in a process whose name is in parentheses until it executes the
// service. Half-built namespaces have detached mounts, which cannot be dumped.
func (*Unit) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := g.Processes()
	for _, p := range all {
		if name := proc.Field(p.Status, "Name"); !strings.HasPrefix(name, "(") || name == "(sd-pam)" {
			continue
		}
		own, _ := os.Readlink(p.Proc("ns/mnt"))
		if inits, _ := os.Readlink(g.Proc("ns/mnt")); own != inits {
			found = append(found, p.Blocker("mount", "is setting up the mounts of a service", "retry when the service has started"))
		}
	}
	return found, err
}
