package rootfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// locate finds a name by which another process can read the source, and read it repeatedly. What has none is copied.
func (r *Root) locate(source string, stdin io.Reader) (err error) {
	if source != "-" {
		st, err := os.Stat(source)
		if err != nil {
			return err
		}
		pipe := st.Mode()&fs.ModeNamedPipe != 0
		if !st.IsDir() && !st.Mode().IsRegular() && !pipe {
			return errors.New("not a regular file, a directory or a pipe")
		}
		if r.source, err = os.Open(source); err != nil {
			return err
		}
		if name, own := nameOf(r.source); name != "" && !pipe {
			abs, _ := filepath.Abs(source)
			if r.state.Source = name; st.IsDir() && name != own {
				r.state.Source += "/." // the name is a link
			}
			r.state.IsRoot = st.IsDir() && (own == "/" || slices.Contains([]string{filepath.Base(abs), filepath.Base(own)}, rootDir))
			return nil
		}
		stdin = r.source
	}
	r.state.Source, err = r.state.spool(contextReader{r.ctx, stdin})
	return err
}

// nameOf returns a name that leads other processes to a file while it is open, or none. own is its path in its own mount namespace.
//
// The two differ below a link such as /proc/PID/root, whose text names our files, while the kernel follows it to those of that process.
func nameOf(f *os.File) (name, own string) {
	self, _ := os.Readlink("/proc/self")
	held := fmt.Sprintf("/proc/%s/fd/%d", self, f.Fd())
	own, err := os.Readlink(held)
	if err != nil { // there is no /proc
		held = ""
		abs, _ := filepath.Abs(f.Name())
		own, _ = filepath.EvalSymlinks(abs)
	}
	if !strings.HasPrefix(own, "/dev/fd/") && leadsTo(own, f) {
		return own, own
	}
	return held, own
}

// leadsTo tells whether a name is that of an open file, in the same mount: another has other mounts below it.
func leadsTo(name string, f *os.File) bool {
	found, err := os.Stat(name)
	if want, _ := f.Stat(); err != nil || !os.SameFile(found, want) || found.Mode()&fs.ModeNamedPipe != 0 {
		return false
	}
	other, err := os.Open(name)
	if err != nil {
		return false
	}
	defer other.Close()
	return mountOf(other) == mountOf(f)
}

var mountIDRE = regexp.MustCompile(`mnt_id:\s*\d+`)

func mountOf(f *os.File) string {
	info, _ := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", f.Fd())) // only Linux has it
	return string(mountIDRE.Find(info))
}
