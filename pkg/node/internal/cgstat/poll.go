package cgstat

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Poller keeps the two files of a cgroup open that are read every second: opening one costs more than reading it. After Close, or when the
// cgroup is gone, reading fails.
type Poller struct {
	freezer, cpu *os.File
	cpuV1        bool
}

// Poller opens the files.
func (d Dirs) Poller() (*Poller, error) {
	open := func(controller, v1File, v2File string) (*os.File, bool, error) {
		fd, path, v1, err := d.open(controller, v1File, v2File)
		if err != nil {
			return nil, v1, err
		}
		return os.NewFile(uintptr(fd), path), v1, nil
	}
	freezer, _, err := open("freezer", "freezer.state", "cgroup.freeze")
	if err != nil {
		return nil, err
	}
	cpu, v1, err := open("cpuacct", "cpuacct.usage", "cpu.stat")
	if err != nil {
		return nil, errors.Join(err, freezer.Close())
	}
	return &Poller{freezer, cpu, v1}, nil
}

// Close may be called beside the other methods.
func (p *Poller) Close() {
	p.freezer.Close()
	p.cpu.Close()
}

// Thawed tells whether the cgroup exists and is neither frozen nor freezing.
func (p *Poller) Thawed() bool {
	state, _ := head(p.freezer)
	return state == "THAWED\n" || state == "0\n"
}

// CPU is [Dirs.CPU].
func (p *Poller) CPU() (uint64, error) {
	s, err := head(p.cpu) // usage_usec is the first line of cpu.stat
	return cpuTime(s, p.cpuV1), err
}

// head reads the beginning of a file, in one call.
func head(f *os.File) (content string, err error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return "", err
	}
	var buf [48]byte
	var n int
	var errRead error
	if err := raw.Control(func(fd uintptr) { n, errRead = unix.Pread(int(fd), buf[:], 0) }); err != nil {
		return "", err
	}
	if errRead != nil {
		return "", &os.PathError{Op: "read", Path: f.Name(), Err: errRead}
	}
	return string(buf[:n]), nil
}
