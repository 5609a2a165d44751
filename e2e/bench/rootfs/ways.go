package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/lab"
)

// The two hosts, the address of the second, and the ports there.
const (
	source, target = "n1", "n2"
	targetIP       = "10.77.0.22"
	oursPort       = "7711"
	rsyncPort      = "8731"
)

// figure is what one copy took.
type figure struct {
	took    time.Duration // until the copy was there
	durable time.Duration // until it was on the disk, too
	cpu     time.Duration // of both ends
	wire    uint64        // bytes over the source's link, both directions
}

// way copies one tree to one place, again and again.
type way interface {
	// copy brings the target up to date. The tree stands still meanwhile.
	copy(ctx context.Context) (figure, error)
	// close ends it and tells how much memory the worse of the two ends ever had.
	close() (peak uint64, err error)
}

// ours is a sender and a receiver as the agents are.
type ours struct {
	l          *lab.Lab
	send, take *end
}

// end is a process on a host that is told words and answers with figures.
type end struct {
	cmd  *lab.Cmd
	in   io.WriteCloser
	out  *bufio.Scanner
	cpu  time.Duration
	peak uint64
}

func startEnd(ctx context.Context, l *lab.Lab, ids map[string][]string, host string, argv ...string) (*end, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd, err := l.Command(ctx, host, append([]string{exe}, argv...)...)
	if err != nil {
		return nil, err
	}
	cmd.Env = append(cmd.Env, ids[host]...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &end{cmd: cmd, in: in, out: bufio.NewScanner(out)}, cmd.Start()
}

func (e *end) answer() (answer, error) {
	var a answer
	if !e.out.Scan() {
		return a, fmt.Errorf("%s has ended", strings.Join(e.cmd.Args, " "))
	}
	err := json.Unmarshal(e.out.Bytes(), &a)
	e.cpu, e.peak = a.CPU, max(e.peak, a.Peak)
	return a, err
}

func (e *end) ask(word string) (answer, error) {
	if _, err := fmt.Fprintln(e.in, word); err != nil {
		return answer{}, err
	}
	return e.answer()
}

func newOurs(ctx context.Context, l *lab.Lab, ids map[string][]string, from, to, template string) (way, error) {
	take, err := startEnd(ctx, l, ids, target, "serve", to, ":"+oursPort, template)
	if err != nil {
		return nil, err
	}
	if _, err := take.answer(); err != nil {
		return nil, err
	}
	send, err := startEnd(ctx, l, ids, source, "send", from, targetIP+":"+oursPort)
	return &ours{l: l, send: send, take: take}, err
}

func (o *ours) copy(ctx context.Context) (figure, error) {
	before, err := wire(ctx, o.l)
	if err != nil {
		return figure{}, err
	}
	sendCPU, takeCPU := o.send.cpu, o.take.cpu
	there, err := o.send.ask(doRound)
	if err != nil {
		return figure{}, err
	}
	synced, err := o.send.ask(doSync)
	if err != nil {
		return figure{}, err
	}
	if _, err := o.take.ask("cpu"); err != nil {
		return figure{}, err
	}
	after, err := wire(ctx, o.l)
	return figure{
		took: there.Took, durable: there.Took + synced.Took, cpu: o.send.cpu - sendCPU + o.take.cpu - takeCPU, wire: after - before,
	}, err
}

func (o *ours) close() (uint64, error) {
	_ = o.send.in.Close()
	err := o.send.cmd.Wait()
	_ = o.take.in.Close()
	_, last := o.take.answer()
	return max(o.send.peak, o.take.peak), errors.Join(err, last, o.take.cmd.Wait())
}

// rsync sends to a daemon on the target.
type rsync struct {
	l        *lab.Lab
	daemon   *daemon
	from, to string
	peak     uint64
}

const rsyncConfig = `uid = 0
gid = 0
use chroot = yes
munge symlinks = no
[vz]
path = /vz
read only = no
`

// daemon is rsync's on the target.
type daemon struct {
	cmd *lab.Cmd
	cpu time.Duration
}

// close ends it.
func (d *daemon) close() error {
	err := d.cmd.Signal(syscall.SIGTERM)
	_ = d.cmd.Wait() // by that signal
	return err
}

// startDaemon starts it and waits until it listens.
func startDaemon(ctx context.Context, l *lab.Lab) (*daemon, error) {
	const config = "/vz/rsyncd.conf"
	if err := os.WriteFile(disk(l, target, config), []byte(rsyncConfig), 0o600); err != nil {
		return nil, err
	}
	cmd, err := l.Command(ctx, target, "rsync", "--daemon", "--no-detach", "--config="+config, "--port="+rsyncPort)
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	for {
		if _, err := l.Exec(ctx, source, "rsync", "rsync://"+targetIP+":"+rsyncPort); err == nil || ctx.Err() != nil {
			d := &daemon{cmd: cmd}
			_, err := d.used(ctx)
			return d, err
		}
	}
}

// used returns the processor time that the connections since the last call have taken. It waits for their end.
func (d *daemon) used(ctx context.Context) (time.Duration, error) {
	proc := fmt.Sprintf("/proc/%d/", d.cmd.Process.Pid)
	for {
		children, err := os.ReadFile(proc + fmt.Sprintf("task/%d/children", d.cmd.Process.Pid))
		if err != nil || ctx.Err() != nil {
			return 0, errors.Join(err, ctx.Err())
		}
		if len(children) == 0 {
			break
		}
		time.Sleep(time.Millisecond)
	}
	stat, err := os.ReadFile(proc + "stat")
	if err != nil {
		return 0, err
	}
	const ofChildren = 13 // cutime and cstime, counted from the state behind the name: proc_pid_stat(5)
	ticks := uint64(0)
	_, fields, _ := strings.Cut(string(stat), ") ")
	for _, f := range strings.Fields(fields)[ofChildren : ofChildren+2] {
		n, err := strconv.ParseUint(f, 10, 64)
		if err != nil {
			return 0, err
		}
		ticks += n
	}
	before := d.cpu
	d.cpu = time.Duration(ticks) * (time.Second / 100)
	return d.cpu - before, nil
}

func (r *rsync) copy(ctx context.Context) (figure, error) {
	before, err := wire(ctx, r.l)
	if err != nil {
		return figure{}, err
	}
	to := strings.Replace(r.to, "/vz/", "rsync://"+targetIP+":"+rsyncPort+"/vz/", 1)
	cmd, err := r.l.Command(ctx, source, "rsync", "-aHAXS", "--numeric-ids", r.from+"/", to+"/")
	if err != nil {
		return figure{}, err
	}
	start := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		return figure{}, fmt.Errorf("rsync: %w: %s", err, out)
	}
	f := figure{took: time.Since(start)}
	if use, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
		r.peak = max(r.peak, uint64(use.Maxrss)<<10)
		f.cpu = time.Duration(use.Utime.Nano() + use.Stime.Nano())
	}
	after, err := wire(ctx, r.l)
	if err != nil {
		return f, err
	}
	f.wire = after - before
	start = time.Now()
	_, err = r.l.Exec(ctx, target, "sync", "-f", r.to)
	f.durable = f.took + time.Since(start)
	if err != nil {
		return f, err
	}
	used, err := r.daemon.used(ctx)
	f.cpu += used
	return f, err
}

func (r *rsync) close() (uint64, error) { return r.peak, nil }

// wire reads how many bytes have gone over the source's link.
func wire(ctx context.Context, l *lab.Lab) (sum uint64, err error) {
	out, err := l.Exec(ctx, source, "cat", "/sys/class/net/eth0/statistics/tx_bytes", "/sys/class/net/eth0/statistics/rx_bytes")
	if err != nil {
		return 0, err
	}
	for _, f := range strings.Fields(string(out)) {
		n, err := strconv.ParseUint(f, 10, 64)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// disk is where a host's path below /vz lies on the machine.
func disk(l *lab.Lab, host, path string) string {
	return l.DiskPath(host, strings.TrimPrefix(path, "/vz"))
}
