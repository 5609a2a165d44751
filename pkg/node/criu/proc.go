package criu

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// process is what /proc/PID/stat says of a living one.
type process struct {
	pid int
	proc.Stat
}

func stat(pid int) (process, error) {
	s, err := proc.ReadStat(pid)
	if s.State == "Z" || s.State == "X" {
		return process{}, fmt.Errorf("process %d has ended", pid)
	}
	return process{pid, s}, err
}

func startTime(pid int) (uint64, error) {
	p, err := stat(pid)
	return p.Start, err
}

// processes lists the living ones.
func processes() []process {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var all []process
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			if p, err := stat(pid); err == nil {
				all = append(all, p)
			}
		}
	}
	return all
}

// descendants lists the living processes below pid, nearest first. It reads every process of the host.
func descendants(pid int) []int {
	children := map[int][]int{}
	for _, p := range processes() {
		children[p.Parent] = append(children[p.Parent], p.pid)
	}
	var all []int
	for queue := []int{pid}; len(queue) > 0; queue = queue[1:] {
		all = append(all, children[queue[0]]...)
		queue = append(queue, children[queue[0]]...)
	}
	return all
}

// family lists pid and the processes below it by the kernel's lists of children. Unlike descendants it may miss one whose sibling exits meanwhile.
func family(pid int) []int {
	all := []int{pid}
	for i := 0; i < len(all); i++ {
		for _, tid := range proc.Threads(all[i]) {
			children, _ := proc.Read(all[i], fmt.Sprintf("task/%d/children", tid)) // none if it has ended
			for field := range strings.FieldsSeq(children) {
				child, _ := strconv.Atoi(field) // the kernel prints numbers
				all = append(all, child)
			}
		}
	}
	return all
}

// killTree kills pid and everything below it. pid is stopped first, so that it can neither make more nor lose the link
// to what it made; a restored tree is a pid namespace whose init takes all others with it.
func killTree(pid int) {
	_ = unix.Kill(pid, unix.SIGSTOP)
	for range 200 {
		below := descendants(pid)
		if len(below) == 0 {
			break
		}
		for _, p := range below {
			_ = unix.Kill(p, unix.SIGKILL)
		}
		time.Sleep(time.Millisecond)
	}
	_ = unix.Kill(pid, unix.SIGKILL)
	killSession(pid)
}

// killSession kills what a worker that has ended left of its session: helpers of its own, or tasks that it had begun to restore. A session's
// number is not given out again while any process is in it.
func killSession(sid int) {
	for range 200 {
		left := 0
		for _, p := range processes() {
			if p.Session == sid && p.pid != sid {
				left++
				_ = unix.Kill(p.pid, unix.SIGKILL)
			}
		}
		if left == 0 {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// waitGone waits until the process that began at that time has ended.
func waitGone(ctx context.Context, pid int, begun uint64) error {
	for {
		if now, err := startTime(pid); err != nil || now != begun {
			return nil
		}
		if err := wait.Sleep(ctx, time.Millisecond); err != nil {
			return err
		}
	}
}
