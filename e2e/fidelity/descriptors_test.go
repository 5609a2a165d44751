package fidelity

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// refusedDescriptors are by fixture. The reason may only be given for the fixture's own process.
var refusedDescriptors = map[string]struct {
	code, reason string
	transient    bool
}{
	"hidden_file":           {code: "mount", reason: `d/file" open, which the mount`},
	"hidden_directory":      {code: "mount", reason: "working directory, which the mount"},
	"hidden_mapping":        {code: "mount", reason: "mapped, which the mount"},
	"hidden_socket":         {code: "mount", reason: "unix socket, which the mount"},
	"hidden_watch":          {code: "inotify", reason: "a mount hides"},
	"detached_mount":        {code: "mount", reason: "not mounted in the container"},
	"deleted_source":        {code: "mount", reason: "content would be lost"},
	"linked_source":         {code: "mount", reason: "content would be lost"},
	"deleted_twice":         {code: "mount", reason: "another mount shows too"},
	"deleted_nested":        {code: "mount", reason: "another mount shows too"},
	"process_mounted":       {code: "mount", reason: "file of a process"},
	"namespace_mounted":     {code: "mount", reason: "nsfs"},
	"unrelated_peers":       {code: "mount", reason: "shares propagation"},
	"deleted_tree":          {code: "deleted-file", reason: "no longer a directory"},
	"socket_directory_gone": {code: "socket", reason: "directory cannot be recreated"},
	"proc_watch":            {code: "inotify", reason: "type proc"},
	"thread_file":           {code: "descriptor", reason: "belongs to a thread", transient: true},
	"thread_signals":        {code: "descriptor", reason: "F_OWNER_TID"},
	"descriptor_info":       {code: "descriptor", reason: "fdinfo/0", transient: true},
	"half_read_table":       {code: "descriptor", reason: "has read a part", transient: true},
	"socket_path":           {code: "descriptor", reason: "O_PATH"},
	"empty_namespace":       {code: "namespace", reason: "net namespace that no process"},
	"foreign_socket":        {code: "socket", reason: "another network namespace"},
	"directory_notice":      {code: "descriptor", reason: "F_NOTIFY"},
	"async_fifo":            {code: "descriptor", reason: "O_ASYNC"},
	"mount_context":         {code: "descriptor", reason: "fscontext"},
	"timer_in_flight":       {code: "socket-busy", reason: "timerfd", transient: true},
	"entry_in_flight":       {code: "descriptor", reason: "epoll set"},
	"empty_message":         {code: "socket-busy", reason: "empty message", transient: true},
	"packet_ring":           {code: "socket", reason: "ring"},
	"high_netlink_group":    {code: "socket", reason: "above 32"},
	"tcp_address_gone":      {code: "socket", reason: "192.0.2.9"},
	"tcp6_address_gone":     {code: "socket", reason: "2001:db8:6::1"},
	"udp_route_gone":        {code: "socket", reason: "2001:db8:7::7"},
	"mptcp_socket":          {code: "socket", reason: "MPTCP"},
	"terminal_exclusive":    {code: "descriptor", reason: "exclusive"},
}

func TestDescriptorsRefused(t *testing.T) {
	g := newGuest(t)
	var fixtures []string
	for name := range refusedDescriptors {
		if name != "hidden_watch" {
			fixtures = append(fixtures, name)
		}
	}
	g.start("hidden_watch") // before there are other mount namespaces, in which the file would be visible
	g.start(fixtures...)
	found, absent := g.check(g.name), g.absentProbes()
	commands := g.sh(`for p in /proc/[0-9]*; do echo "$p $(tr '\0' ' ' <$p/cmdline)"; done 2>/dev/null`)
	for name, want := range refusedDescriptors {
		if !slices.Contains(absent, name) && !slices.ContainsFunc(found, func(b cluster.Blocker) bool {
			return b.Code == want.code && strings.Contains(b.Reason, want.reason) && b.Transient == want.transient && b.Remedy != "" &&
				strings.Contains(commands, fmt.Sprintf("/proc/%d cases %s ", b.PID, name))
		}) {
			t.Errorf("%s: no blocker like %+v", name, want)
		}
	}
	if t.Failed() {
		t.Log(g.fails("check", g.name))
	}
	g.finish(append(fixtures, "hidden_watch")...)
}

func TestTargetDiskIsRestricted(t *testing.T) {
	g := newGuest(t)
	remount := func(flags string) {
		if out, err := c.Lab.Exec(context.Background(), "n2", "mount", "-o", "remount,bind,"+flags, "/vz"); err != nil {
			t.Errorf("%s: %v", out, err)
		}
	}
	remount("nosuid,nodev,noexec")
	defer remount("suid,dev,exec")
	const rootFlags = `awk '$5 == "/" { print $6 }' /proc/self/mountinfo`
	before := g.sh(rootFlags)
	g.migrate()
	if after := g.sh(rootFlags); after != before {
		t.Errorf("the root had the flags %s and has %s", before, after)
	}
}
