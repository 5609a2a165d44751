package netstate

import (
	"fmt"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

type sysctlFile struct {
	name     string
	fd       int
	text     string // of the last read
	readable bool   // an unset stable_secret is not
	ahead    string // the text that is watched
}

// skipped are deprecated aliases, and settings that belong to the host.
var skipped = []string{"base_reachable_time", "retrans_time", "nf_hooks_lwtunnel", "nf_conntrack_max"}

// openSysctls opens the writable settings of the calling thread's namespace.
func openSysctls() (files []sysctlFile, err error) {
	err = fs.WalkDir(os.DirFS(sysctlDir), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains(fallbackDevices, d.Name()):
			return fs.SkipDir
		case d.IsDir() || slices.Contains(skipped, d.Name()):
			return nil
		}
		fd, err := unix.Open(sysctlDir+name, unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err == nil {
			files = append(files, sysctlFile{name: name, fd: fd})
		} else if err != unix.EACCES {
			return fmt.Errorf("open %s: %w", name, err)
		}
		return nil
	})
	return files, err
}

func closeSysctls(files []sysctlFile) {
	for _, f := range files {
		unix.Close(f.fd)
	}
}

// readSysctls reads each file, unless holds says that it is as it was ahead. It returns false if the kernel has withdrawn one: an MTU below 1280 does
// that to those of IPv6, and a higher one brings new files.
func readSysctls(files []sysctlFile, holds []bool) (current bool) {
	current = true
	buf := make([]byte, 128) // the kernel allocates and clears as much at each read
	for i := range files {
		f := &files[i]
		if holds != nil && holds[i] {
			f.text, f.readable = f.ahead, true
			continue
		}
		n, err := unix.Pread(f.fd, buf, 0)
		for n >= len(buf)-1 {
			buf = make([]byte, 4*len(buf))
			n, err = unix.Pread(f.fd, buf, 0)
		}
		f.text, f.readable = string(buf[:max(n, 0)]), err == nil
		current = current && err != unix.ENOENT
	}
	return current
}

// settingsOf is the result of the last read.
func settingsOf(files []sysctlFile) []setting {
	all := make([]setting, 0, len(files))
	for _, f := range files {
		if f.readable {
			all = append(all, setting{Name: f.name, Value: f.text})
		}
	}
	return all
}

// allSysctls reads the writable settings of the calling thread's namespace.
func allSysctls() ([]setting, error) {
	files, err := openSysctls()
	defer closeSysctls(files)
	readSysctls(files, nil)
	return settingsOf(files), err
}
