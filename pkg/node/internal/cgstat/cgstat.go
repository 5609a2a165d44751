// Package cgstat reads the few cgroup counters that the agent reports, on v1 and v2. It runs for every container every second, which is too often for
// the dozens of files that a cgroup manager's GetStats reads.
package cgstat

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Dirs are a cgroup's directories by v1 controller; the key of the v2 directory is empty.
type Dirs map[string]string

// open opens the v1 file if the cgroup has that controller, else the v2 file. It bypasses package os, which would register each file with epoll.
func (d Dirs) open(controller, v1File, v2File string) (fd int, path string, v1 bool, err error) {
	dir, v1 := d[controller]
	path = dir + "/" + v1File
	if !v1 {
		path = d[""] + "/" + v2File
	}
	if fd, err = unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		err = &os.PathError{Op: "open", Path: path, Err: err}
	}
	return fd, path, v1, err
}

func (d Dirs) read(controller, v1File, v2File string) (content string, v1 bool, err error) {
	fd, path, v1, err := d.open(controller, v1File, v2File)
	if err != nil {
		return "", v1, err
	}
	defer unix.Close(fd)
	var buf [2048]byte
	for n := len(buf); n == len(buf); content += string(buf[:n]) {
		if n, err = unix.Read(fd, buf[:]); err != nil {
			return "", v1, &os.PathError{Op: "read", Path: path, Err: err}
		}
	}
	return content, v1, nil
}

// CPU is the CPU time used, in nanoseconds.
func (d Dirs) CPU() (uint64, error) {
	s, v1, err := d.read("cpuacct", "cpuacct.usage", "cpu.stat")
	return cpuTime(s, v1), err
}

func cpuTime(content string, v1 bool) uint64 {
	if v1 {
		return number(content)
	}
	return sum(content, "usage_usec") * 1000
}

// Memory returns the bytes in use, and the part that only swap could free. Like the counters below, they are 0 without their controller.
func (d Dirs) Memory() (used, anonymous uint64) {
	current, v1, _ := d.read("memory", "memory.usage_in_bytes", "memory.current")
	stat, _, _ := d.read("memory", "memory.stat", "memory.stat")
	if v1 {
		return number(current), sum(stat, "total_rss") + sum(stat, "total_shmem")
	}
	return number(current), sum(stat, "anon") + sum(stat, "shmem")
}

// Pids is the number of processes and threads.
func (d Dirs) Pids() uint64 {
	s, _, _ := d.read("pids", "pids.current", "pids.current")
	return number(s)
}

// IO returns the bytes read from and written to all block devices.
func (d Dirs) IO() (read, written uint64) {
	s, v1, err := d.read("blkio", "blkio.throttle.io_service_bytes_recursive", "io.stat")
	if !v1 {
		s = strings.ReplaceAll(s, "=", " ")
		return sum(s, "rbytes"), sum(s, "wbytes")
	}
	if err != nil { // a kernel without I/O throttling
		s, _, _ = d.read("blkio", "blkio.bfq.io_service_bytes_recursive", "")
	}
	return sum(s, "Read"), sum(s, "Write")
}

// sum adds the numbers that follow key.
func sum(s, key string) (total uint64) {
	previous := ""
	for field := range strings.FieldsSeq(s) {
		if previous == key {
			total += number(field)
		}
		previous = field
	}
	return total
}

func number(s string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimSpace(s), 10, 64)
	return n
}
