package files

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"path"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// ServiceDirs is the unit for runit's runsvdir, which knows each service by the device and inode number of its directory. Within 5 s of a move
// it would take all of them for removed, and stop them. So the unit writes the new numbers into its table.
//
// A row of that table begins with those two numbers and the pid of the service's runsv, which works in the directory. That finds it.
type ServiceDirs struct{ Rows []serviceRow }

type serviceRow struct {
	Supervisor, Runsv int // pids in the container
	Address           uint64
	Was               []byte
}

// Name implements [carry.Unit].
func (*ServiceDirs) Name() string { return "service-dirs" }

// Busy implements [carry.Waiter].
func (*ServiceDirs) Busy(g *carry.Guest) ([]cluster.Blocker, error) {
	_, found, err := serviceRows(g)
	return found, err
}

// Save implements [carry.Saver].
func (u *ServiceDirs) Save(g *carry.Guest) (err error) {
	if u.Rows, _, err = serviceRows(g); len(u.Rows) > 0 && !g.Container.Spec.AllowInodeChange {
		g.Require(u, "the services of runit")
	}
	return err
}

// Restore implements [carry.Restorer].
func (u *ServiceDirs) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored {
		return nil
	}
	for _, row := range u.Rows {
		if err := row.renumber(g); err != nil {
			return fmt.Errorf("the service of runsv %d: %w", row.Runsv, err)
		}
	}
	return nil
}

func (r serviceRow) renumber(g *carry.Guest) error {
	supervisor, err := g.Process(r.Supervisor)
	if err != nil {
		return err
	}
	runsv, err := g.Process(r.Runsv)
	if err != nil {
		return err
	}
	now, err := rowOf(runsv)
	if err != nil {
		return err
	}
	was := make([]byte, len(now))
	if err := transfer(unix.ProcessVMReadv, supervisor, r.Address, was); err != nil {
		return err
	}
	if !bytes.Equal(was, r.Was) {
		return fmt.Errorf("runsvdir has %x for it, not %x", was, r.Was)
	}
	return transfer(unix.ProcessVMWritev, supervisor, r.Address, now)
}

func serviceRows(g *carry.Guest) (rows []serviceRow, found []cluster.Blocker, err error) {
	all, err := g.Processes()
	for _, p := range all {
		if proc.Field(p.Status, "Name") != "runsvdir" {
			continue
		}
		children := slices.DeleteFunc(slices.Clone(all), func(c *carry.Process) bool { return proc.Field(c.Status, "PPid") != strconv.Itoa(p.Host) })
		own, err := rowsIn(p, children)
		switch {
		case carry.Gone(err):
		case err != nil:
			return nil, nil, err
		case scans(p, children):
			found = append(found, p.Blocker(BlockerDirectory, "is looking for new services", "try again, or "+carry.RestartRemedy))
		case len(own) == 0 && len(children) > 0 && !g.Container.Spec.AllowInodeChange:
			found = append(found, p.Blocker(cluster.BlockerInode, "keeps its services in a table of an unknown form, and restarts them when inode numbers change",
				carry.RestartRemedy+", or accept that with `set --allow-inode-change yes`"))
		}
		rows = append(rows, own...)
	}
	return rows, found, err
}

// scans tells whether runsvdir may have numbers outside its table, or a child that is not in its directory yet. It always has one
// directory open, to return to; a runsv takes its lock after it has changed there.
func scans(p *carry.Process, children []*carry.Process) bool {
	dirs := 0
	for _, f := range p.Files {
		if st, err := f.Stat(); err == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR {
			dirs++
		}
	}
	return dirs > 1 || slices.ContainsFunc(children, func(c *carry.Process) bool {
		name := proc.Field(c.Status, "Name")
		return name == "runsvdir" || name == "runsv" && !slices.ContainsFunc(c.Files, func(f carry.File) bool { return path.Base(f.Link) == "lock" })
	})
}

// rowsIn searches the data of a runsvdir.
func rowsIn(p *carry.Process, children []*carry.Process) (rows []serviceRow, err error) {
	const largest = 1 << 20 // the table has 24,000 bytes
	wanted := map[*carry.Process][]byte{}
	for _, c := range children {
		if row, err := rowOf(c); err == nil { // else it has ended
			wanted[c] = row
		}
	}
	maps, err := proc.Maps(p.Host)
	for m := range maps {
		if m.Permissions != "rw-p" || m.Path == "[stack]" || m.End-m.Start > largest {
			continue
		}
		data := make([]byte, m.End-m.Start)
		if transfer(unix.ProcessVMReadv, p, m.Start, data) != nil { // it was unmapped
			continue
		}
		for c, row := range wanted {
			if at := bytes.Index(data, row); at >= 0 { // a copy that a removal has left behind comes later
				rows = append(rows, serviceRow{p.PID, c.PID, m.Start + uint64(at), row})
			}
		}
	}
	return rows, err
}

func rowOf(runsv *carry.Process) ([]byte, error) {
	var st unix.Stat_t
	err := unix.Stat(runsv.Proc("cwd"), &st)
	order := binary.NativeEndian
	return order.AppendUint32(order.AppendUint64(order.AppendUint64(nil, st.Dev), st.Ino), uint32(runsv.PID)), err
}

func transfer(call func(int, []unix.Iovec, []unix.RemoteIovec, uint) (int, error), p *carry.Process, address uint64, data []byte) error {
	n, err := call(p.Host, []unix.Iovec{{Base: &data[0], Len: uint64(len(data))}}, []unix.RemoteIovec{{Base: uintptr(address), Len: len(data)}}, 0)
	if err == nil && n < len(data) {
		return unix.EFAULT
	}
	return err
}
