package guard

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// kernel carries verdicts out on the host.
type kernel struct{ dir string }

// glance is how long a call waits for tasks to stand still or to be gone: nearly always they are within a millisecond.
const glance = 10 * time.Millisecond

// freeze cuts the network off first, so that the kernel acknowledges nothing that no process will see.
func (k kernel) freeze(e Entry) error {
	err := k.cut(e)
	if e.Flat {
		return err
	}
	return errors.Join(err, setFrozen(e.Cgroup, true))
}

func (k kernel) thaw(e Entry) error {
	if err := k.join(e); err != nil || e.Flat {
		return err
	}
	return setFrozen(e.Cgroup, false)
}

// interfaces lists the container's interfaces that are bridge ports.
func interfaces(e Entry) (all, open network.Interfaces) {
	listed := network.Interfaces{{Host: e.Device, MAC: e.MAC}}
	if a, err := network.LoadAttachment(e.Attachment); err == nil {
		listed = a.Interfaces
	}
	for _, c := range listed {
		state, err := os.ReadFile(filepath.Join("/sys/class/net", c.Host, "brport/state"))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if all = append(all, c); strings.TrimSpace(string(state)) != "0" {
			open = append(open, c)
		}
	}
	return all, open
}

// cut closes the bridge ports and withdraws the routes to them. Ports that are closed already belong to a migration, which opens them itself.
func (k kernel) cut(e Entry) error {
	if e.Device == "" || marked(k.dir, markCut, e.CTID) {
		return nil
	}
	_, open := interfaces(e)
	if len(open) == 0 {
		return nil
	}
	if err := mark(k.dir, markCut, e.CTID); err != nil {
		return err
	}
	var errs []error
	for _, c := range open {
		errs = append(errs, network.ClosePort(c))
	}
	return errors.Join(append(errs, open.Withdraw())...)
}

func (k kernel) join(e Entry) error {
	if !marked(k.dir, markCut, e.CTID) {
		return nil
	}
	all, _ := interfaces(e)
	if err := all.Open(); err != nil {
		return err
	}
	return unmark(k.dir, markCut, e.CTID)
}

// kill kills all tasks. In cgroup v1 a frozen task dies only when it is thawed, and then before it returns to its program.
func (k kernel) kill(e Entry) (left int, err error) {
	pids, err := tasks(e.Cgroup)
	if err != nil || len(pids) == 0 {
		return 0, err
	}
	if err := mark(k.dir, markKilled, e.CTID); err != nil {
		return len(pids), err
	}
	if e.Flat { // so that no fork escapes
		_ = setFrozen(e.Cgroup, true)
		if now, err := tasks(e.Cgroup); err == nil {
			pids = now
		}
	}
	for _, p := range pids {
		_ = unix.Kill(p, unix.SIGKILL) // ESRCH is the aim
	}
	if a, err := network.LoadAttachment(e.Attachment); err == nil {
		_ = a.Interfaces.Withdraw() // what cut has left to a migration; a failure must not delay the kill
	}
	if err := thawTree(e.Cgroup); err != nil {
		return len(pids), err
	}
	for begin := time.Now(); time.Since(begin) < glance; time.Sleep(glance / 20) {
		if pids, err = tasks(e.Cgroup); err != nil || len(pids) == 0 {
			return 0, errors.Join(err, setFrozen(e.Cgroup, true))
		}
	}
	return len(pids), errNotYet
}

func (kernel) flush(e Entry) error {
	if e.Storage == "" {
		return nil
	}
	d, err := os.Open(e.Storage)
	if err != nil {
		return err
	}
	defer d.Close()
	return unix.Syncfs(int(d.Fd()))
}

// freezerFile is the file that freezes a cgroup, with its words for yes and no, of v1 or v2.
func freezerFile(dir string) (file, on, off string) {
	file = filepath.Join(dir, "freezer.state")
	if _, err := os.Stat(file); err == nil {
		return file, "FROZEN", "THAWED"
	}
	return filepath.Join(dir, "cgroup.freeze"), "1", "0"
}

// Frozen tells whether the guard has frozen a container's outer cgroup, or is about to.
func Frozen(dir string) bool {
	for _, f := range []string{"freezer.self_freezing", "cgroup.freeze"} {
		if b, err := os.ReadFile(filepath.Join(dir, f)); err == nil {
			return strings.TrimSpace(string(b)) == "1"
		}
	}
	return false
}

// setFrozen freezes a cgroup or thaws it; errNotYet: some task does not stand still yet. One that is gone needs neither.
func setFrozen(dir string, freeze bool) error {
	file, on, off := freezerFile(dir)
	word := off
	if freeze {
		word = on
	}
	if err := writeFile(file, word); err != nil || !freeze {
		return err
	}
	for begin := time.Now(); time.Since(begin) < glance; time.Sleep(glance / 20) {
		if still(dir) {
			return nil
		}
	}
	return errNotYet // v1 can stay at FREEZING until it is asked again: at the next look
}

func still(dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, "freezer.state"))
	if err == nil {
		return strings.TrimSpace(string(b)) == "FROZEN"
	}
	b, err = os.ReadFile(filepath.Join(dir, "cgroup.events"))
	return err != nil || strings.Contains(string(b), "frozen 1")
}

// thawTree thaws a cgroup and those below it.
func thawTree(dir string) error {
	return walk(dir, func(d string) error { return setFrozen(d, false) })
}

func writeFile(file, word string) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(word)
		err = errors.Join(err, f.Close())
	}
	if gone(err) {
		return nil
	}
	return err
}

// tasks lists the processes of a cgroup and of those below it.
func tasks(dir string) ([]int, error) {
	var pids []int
	err := walk(dir, func(d string) error {
		b, err := os.ReadFile(filepath.Join(d, "cgroup.procs"))
		if err != nil && !gone(err) {
			return err
		}
		for _, f := range strings.Fields(string(b)) {
			if p, err := strconv.Atoi(f); err == nil && p > 0 {
				pids = append(pids, p)
			}
		}
		return nil
	})
	return pids, err
}

func walk(dir string, f func(dir string) error) error {
	return filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
		if gone(err) {
			return nil
		}
		if err != nil || !d.IsDir() {
			return err
		}
		return f(p)
	})
}

// gone tells whether an error says that a cgroup is no more.
func gone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) }
