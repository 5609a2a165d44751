package container

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/opencontainers/runc/libcontainer/system"

	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
)

const (
	// A start succeeds once init has lived for minStartWatch and sleeps, or has lived for maxStartWatch.
	minStartWatch = 200 * time.Millisecond
	maxStartWatch = 2 * time.Second
	// statusPatience is how long a monitor may take to record the status of an init that has ended.
	statusPatience = 2 * time.Second
	// lastOutput is how much of the console an error quotes, in bytes.
	lastOutput = 600
)

// statusFile is where the monitor records how a container's init ended.
func (r *Runtime) statusFile(ctid string) string { return filepath.Join(r.cfg.RunDir, "exit."+ctid) }

// wantsReboot tells whether a stopped container ended by a reboot inside. Its last start order then counts as not carried out, so the
// agent starts it again under the usual rules for leases and migrations.
func (r *Runtime) wantsReboot(rec Record, patience time.Duration) bool {
	status, ok := monitor.Read(r.statusFile(rec.CTID), patience)
	return ok && status.Reboot() && rec.RunGen > 0
}

// survivesStart watches a new init for a moment.
func survivesStart(ctx context.Context, pid int, startTime uint64) bool {
	for begin := time.Now(); alive(pid, startTime); wait(ctx, 20*time.Millisecond) {
		st, _ := system.Stat(pid)
		if age := time.Since(begin); ctx.Err() != nil || age > maxStartWatch || age > minStartWatch && st.State == system.Sleeping && processAlive(pid) {
			return true
		}
	}
	return false
}

// startFailure describes an init that ended at once. logged is the size that the console log had before it ran.
func (r *Runtime) startFailure(ctid, program string, logged int64) error {
	how := "ended"
	if status, ok := monitor.Read(r.statusFile(ctid), statusPatience); ok {
		how = status.String()
	}
	_ = os.Remove(r.statusFile(ctid)) // a reboot this early would repeat for ever
	_ = r.detachConsole(ctid)         // flushes it
	written := fileSize(r.consoleLog(ctid)) - logged
	if written < 0 { // the log was rotated
		written = lastOutput
	}
	out, _ := r.ConsoleTail(ctid, min(written, lastOutput))
	text := strings.TrimFunc(strings.ReplaceAll(string(out), "\r", ""), unicode.IsSpace)
	if text == "" {
		return fmt.Errorf("init (%s) %s right after its start, without output; check --init and the template", program, how)
	}
	return fmt.Errorf("init (%s) %s right after its start; its last output: %q", program, how, text)
}

func fileSize(path string) int64 {
	fi, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return fi.Size()
}
