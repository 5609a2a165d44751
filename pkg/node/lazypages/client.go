package lazypages

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
)

const (
	socketName = "lazy-pages.socket" // CRIU looks for it in its work directory
	planFile   = "lazy-pages.plan"
	storeLink  = "lazy-pages.store"
	lateLink   = "lazy-pages.late"

	completeDir = "images"

	// InheritFile is where the file of package inherit has to be, in the directory of the restore, if there is one.
	InheritFile = "inherited-memory"
)

// Keeper is the agent's handle of a process that calls [Keep].
type Keeper struct {
	dir   string
	cmd   *exec.Cmd
	stdin interface{ Close() error }
	ready chan struct{}
	ended chan struct{}
}

// Start starts a keeper for the one restore whose CRIU has cfg.Dir as its work directory. argv starts a process that calls [Keep] with this
// configuration, which it is given as flags; it outlives this one from the moment when CRIU has connected.
func Start(cfg KeeperConfig, argv []string) (*Keeper, error) {
	if err := makeEmpty(filepath.Join(cfg.Dir, completeDir)); err != nil {
		return nil, fmt.Errorf("lazy pages: %w", err)
	}
	l, err := listen(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("lazy pages: %w", err)
	}
	defer l.Close()
	rec, err := beginRecord(cfg.Record)
	if err != nil {
		return nil, fmt.Errorf("lazy pages: %w", err)
	}
	defer rec.Close()
	args := append(slices.Clone(argv[1:]), "--dir", cfg.Dir, "--cgroup", cfg.Cgroup, "--record", cfg.Record)
	k := &Keeper{dir: cfg.Dir, cmd: exec.Command(argv[0], args...), ready: make(chan struct{}), ended: make(chan struct{})}
	k.cmd.Dir, k.cmd.Stderr, k.cmd.ExtraFiles = "/", os.Stderr, []*os.File{l, rec}
	k.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	var said *os.File
	if k.stdin, err = k.cmd.StdinPipe(); err == nil {
		said, err = k.started()
	}
	if err != nil {
		return nil, fmt.Errorf("lazy pages: %w", errors.Join(err, os.Remove(cfg.Record)))
	}
	go func() {
		defer close(k.ready)
		defer said.Close()
		_, _ = said.Read(make([]byte, 1)) // or all who could say it are gone
	}()
	go func() {
		defer close(k.ended)
		_ = k.cmd.Wait()
	}()
	return k, nil
}

// started starts the process, with a pipe as its standard output by which the first filler says that it is there.
func (k *Keeper) started() (said *os.File, err error) {
	said, say, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer say.Close()
	k.cmd.Stdout = say
	if err := k.cmd.Start(); err != nil {
		said.Close()
		return nil, err
	}
	return said, nil
}

func listen(dir string) (*os.File, error) {
	d, err := os.Open(dir) // the path of a socket may have 107 bytes
	if err != nil {
		return nil, err
	}
	defer d.Close()
	if err := os.Remove(filepath.Join(dir, socketName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), socketName), Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	defer l.Close()
	return l.File()
}

// Prepare tells the keeper what to restore from: the images without the content of any page, and the sealed store that has it. CRIU has to be given the
// images in [Keeper.Images], which it returns. An image that is there as a FIFO stays: CRIU waits for it. Memory that processes have in common may take up to spare bytes more than before; what would take more is
// restored by CRIU, which costs some time. late is the path of a [pagestore.Late] with what the store lacks; empty: it lacks nothing.
func (k *Keeper) Prepare(images string, store *pagestore.Store, late string, spare uint64) (string, error) {
	write, err := k.Plan(images, store, late, spare)
	if err != nil {
		return "", err
	}
	return k.Images(), write()
}

// Plan is [Keeper.Prepare], but leaves the processes' images of pages empty until write is called. CRIU can make the namespaces meanwhile: it reads
// those images after its hook post-setup-namespaces.
func (k *Keeper) Plan(images string, store *pagestore.Store, late string, spare uint64) (write func() error, err error) {
	err = os.RemoveAll(filepath.Join(k.dir, lateLink))
	var later *pagestore.Late
	if err == nil && late != "" {
		if later, err = pagestore.OpenLate(late); err == nil {
			defer later.Close()
			err = replaceLink(late, filepath.Join(k.dir, lateLink))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("prepare lazy pages: %w", err)
	}
	plan, write, err := makePlan(images, store, later, k.Images(), nil, spare)
	if err == nil {
		err = os.WriteFile(filepath.Join(k.dir, planFile), plan, 0o600)
	}
	var path string
	if err == nil {
		path, err = filepath.Abs(store.Path())
	}
	if err == nil {
		err = replaceLink(path, filepath.Join(k.dir, storeLink))
	}
	if err == nil {
		err = os.RemoveAll(filepath.Join(k.dir, reclaimFile))
	}
	if err == nil && store.LowMemory() {
		err = os.WriteFile(filepath.Join(k.dir, reclaimFile), nil, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("prepare lazy pages: %w", err)
	}
	return write, nil
}

// makeEmpty makes a directory, in the place of an earlier one.
func makeEmpty(dir string) error { return errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)) }

func replaceLink(to, name string) error {
	if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.Symlink(to, name)
}

// Images is the directory that [Keeper.Prepare] fills. It is there, and empty.
func (k *Keeper) Images() string { return filepath.Join(k.dir, completeDir) }

// Stop ends the keeper if CRIU has not connected to it. Else it ends when all memory is there, or when the restore has failed.
func (k *Keeper) Stop() {
	_ = k.stdin.Close()
	_ = os.Remove(filepath.Join(k.dir, reclaimFile))
}

// Ready is closed when the process is ready to fill, or never will be.
func (k *Keeper) Ready() <-chan struct{} { return k.ready }

// Pid of the process.
func (k *Keeper) Pid() int { return k.cmd.Process.Pid }

// Ended is closed when the keeper has ended.
func (k *Keeper) Ended() <-chan struct{} { return k.ended }
