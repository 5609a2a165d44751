package cgstat

import (
	"bytes"
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// Poller keeps the two files of a cgroup open that are read every second: opening one costs more than reading it. After Close, or when the
// cgroup is gone, reading fails.
type Poller struct {
	mu           sync.Mutex
	freezer, cpu int // -1 after Close
	cpuV1        bool
	buf          [48]byte
}

// Poller opens the files.
func (d Dirs) Poller() (*Poller, error) {
	freezer, _, _, err := d.open("freezer", "freezer.state", "cgroup.freeze")
	if err != nil {
		return nil, err
	}
	cpu, _, v1, err := d.open("cpuacct", "cpuacct.usage", "cpu.stat")
	if err != nil {
		unix.Close(freezer)
		return nil, err
	}
	return &Poller{freezer: freezer, cpu: cpu, cpuV1: v1}, nil
}

// Close may be called beside the other methods.
func (p *Poller) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	unix.Close(p.freezer)
	unix.Close(p.cpu)
	p.freezer, p.cpu = -1, -1
}

// Thawed tells whether the cgroup exists and is neither frozen nor freezing.
func (p *Poller) Thawed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	state, _ := p.firstLine(p.freezer)
	return string(state) == "THAWED" || string(state) == "0"
}

// CPU is [Dirs.CPU].
func (p *Poller) CPU() (uint64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	line, err := p.firstLine(p.cpu) // that of cpu.stat is usage_usec
	if err != nil {
		return 0, fmt.Errorf("read a cgroup's CPU time: %w", err)
	}
	return cpuTime(string(line), p.cpuV1), nil
}

// firstLine is valid while mu is held.
func (p *Poller) firstLine(fd int) ([]byte, error) {
	n, err := unix.Pread(fd, p.buf[:], 0)
	line, _, _ := bytes.Cut(p.buf[:max(n, 0)], []byte("\n"))
	return line, err
}
