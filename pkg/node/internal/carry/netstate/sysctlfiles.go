package netstate

import (
	"fmt"
	"io"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
)

// sysctlTree has the writable settings of a network namespace open. Use it on a thread in there: some handlers look at the reader's namespace.
type sysctlTree struct {
	dirs  []sysctlListing // those that can get further entries
	files []sysctlFile
	watch *kernel.Sysctls // of the files; nil: all are read each time
	stale bool            // something that was listed had gone when it was opened
}

type sysctlListing struct {
	fd    int
	names []string
}

type sysctlFile struct {
	name     string
	fd       int
	text     string // of the last read
	readable bool   // an unset stable_secret is not
	ahead    string // the text that is watched
}

// skipped are deprecated aliases, and settings that belong to the host.
var skipped = []string{"base_reachable_time", "retrans_time", "nf_hooks_lwtunnel", "nf_conntrack_max"}

var errSysctlsChange = fmt.Errorf("the kernel is withdrawing sysctls of the network: %w", unix.ENOENT)

// open opens all files anew, and reads them. Close t also after an error.
func (t *sysctlTree) open() error {
	t.close()
	if err := t.openDir("", make([]byte, listingSize)); err != nil {
		return err
	}
	if !t.read(nil) || t.stale {
		return errSysctlsChange
	}
	return nil
}

// openDir takes a name that is empty or ends with a slash.
func (t *sysctlTree) openDir(dir string, buf []byte) error {
	fd, err := unix.Open(sysctlDir+dir, unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return t.failed(dir, err)
	}
	names, err := listNames(fd, buf)
	// A device's files come and go all at once, and a read tells that they have gone.
	if table := path.Base(path.Dir(path.Clean(dir))); len(names) > 0 && (table == "conf" || table == "neigh") {
		defer unix.Close(fd)
	} else {
		t.dirs = append(t.dirs, sysctlListing{fd, names})
	}
	if err != nil {
		return t.failed(dir, err)
	}
	for _, base := range slices.Sorted(slices.Values(names)) {
		if slices.Contains(fallbackDevices, base) {
			continue
		}
		switch file, err := unix.Openat(fd, base, unix.O_RDWR|unix.O_CLOEXEC, 0); {
		case err == unix.EISDIR:
			if err := t.openDir(dir+base+"/", buf); err != nil {
				return err
			}
		case err == nil && slices.Contains(skipped, base):
			unix.Close(file)
		case err == nil:
			t.files = append(t.files, sysctlFile{name: dir + base, fd: file})
		case err != unix.EACCES:
			if err := t.failed(dir+base, err); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *sysctlTree) failed(name string, err error) error {
	if err == unix.ENOENT {
		t.stale = true
		return nil
	}
	return fmt.Errorf("open %s: %w", sysctlDir+name, err)
}

const listingSize = 8 << 10

// listNames reads an open directory from its start.
func listNames(fd int, buf []byte) (names []string, err error) {
	if _, err := unix.Seek(fd, 0, io.SeekStart); err != nil {
		return nil, err
	}
	for {
		n, err := unix.Getdents(fd, buf)
		if err != nil || n == 0 {
			return names, err
		}
		_, _, names = unix.ParseDirent(buf[:n], -1, names)
	}
}

func (t *sysctlTree) close() {
	for _, d := range t.dirs {
		unix.Close(d.fd)
	}
	for _, f := range t.files {
		unix.Close(f.fd)
	}
	*t = sysctlTree{}
}

// startWatch spares refresh the reading of those files for which the kernel vouches.
func (t *sysctlTree) startWatch() {
	ahead := make([]kernel.Sysctl, len(t.files))
	for i, f := range t.files {
		t.files[i].ahead, ahead[i] = f.text, kernel.Sysctl{FD: f.fd, Text: f.text}
	}
	t.watch, _ = kernel.WatchSysctls(ahead) // without it they are read
}

// refresh brings the texts up to date. Opening takes several times as long as reading, so it does that only if the kernel has other files now: they
// come and go with a module, with a device, and when its MTU crosses the least of IPv6.
func (t *sysctlTree) refresh() error {
	buf := make([]byte, listingSize)
	same := len(t.dirs) > 0 && !t.stale && !slices.ContainsFunc(t.dirs, func(d sysctlListing) bool {
		names, err := listNames(d.fd, buf)
		return err != nil || !slices.Equal(names, d.names)
	})
	if same && t.read(t.watch.Verify()) {
		return nil
	}
	return t.open()
}

// read reads each file, unless holds says that it is as it was ahead. It returns false if the kernel has withdrawn one.
func (t *sysctlTree) read(holds []bool) bool {
	buf := make([]byte, 128) // the kernel allocates and clears as much at each read
	for i := range t.files {
		f := &t.files[i]
		if holds != nil && holds[i] {
			f.text, f.readable = f.ahead, true
			continue
		}
		n, err := unix.Pread(f.fd, buf, 0)
		for n >= len(buf)-1 {
			buf = make([]byte, 4*len(buf))
			n, err = unix.Pread(f.fd, buf, 0)
		}
		if err == unix.ENOENT {
			return false
		}
		f.text, f.readable = string(buf[:max(n, 0)]), err == nil
	}
	return true
}

// settings is the result of the last read.
func (t *sysctlTree) settings() []setting {
	all := make([]setting, 0, len(t.files))
	for _, f := range t.files {
		if f.readable {
			all = append(all, setting{Name: f.name, Value: f.text})
		}
	}
	return all
}

// allSysctls reads the writable settings of the calling thread's namespace.
func allSysctls() ([]setting, error) {
	var t sysctlTree
	defer t.close()
	err := t.open()
	return t.settings(), err
}
