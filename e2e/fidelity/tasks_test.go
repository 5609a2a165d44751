package fidelity

import (
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestTasksRefused(t *testing.T) {
	refusals := []struct{ fixture, code, reason string }{
		{"thread_own_directory", "thread", "working directory"},
		{"thread_own_descriptors", "thread", "descriptors"},
		{"thread_own_network", "thread", "net namespace"},
		{"thread_own_hostname", "thread", "uts namespace"},
		{"thread_own_undo_list", "thread", "undo list"},
		{"pids_for_children", "namespace", "pid namespace of its own for its children"},
		{"time_for_children", "namespace", "time namespace of its own for its children"},
		{"nested_segment", "namespace", "64 MiB"},
		{"foreign_segment", "namespace", "segment of another"},
		{"nested_queue", "namespace", "message queues"},
		{"shared_directory", "process", "shares its working directory"},
		{"shared_memory", "process", "shares its memory"},
		{"shared_undo_list", "semaphore", "shares its undo list"},
		{"other_exit_signal", "process", "exit signal"},
		{"pending_trap", "process", "SIGTRAP"},
		{"pending_fault", "process", "SIGSEGV"},
		{"segment_with_hole", "mapping", "part of a System V segment"},
		{"timer_of_exited_thread", "timer", "exited"},
		{"mounted_socket_hidden_master", "mount", "no mount that can be reached"},
		{"groups_crossed", "process-group", "leader has left"},
	}
	var fixtures []string
	for _, r := range refusals {
		fixtures = append(fixtures, r.fixture)
	}
	g := newGuest(t)
	g.start(fixtures...)
	found := g.check(g.name)
	for _, r := range refusals {
		if !slices.ContainsFunc(found, func(b cluster.Blocker) bool { return b.Code == r.code && strings.Contains(b.Reason, r.reason) }) {
			t.Errorf("%+v is not among %+v", r, []cluster.Blocker(found))
		}
	}
	g.finish(fixtures...)
}

// On shared storage both copies of the container map the same file, and one of them is killed in each migration.
func TestEndOfACopyWritesNothing(t *testing.T) {
	g := newGuest(t, "--storage", lab.SharedStorageName)
	g.start("robust_mutex")
	g.journey()
	g.finish("robust_mutex")
}

func TestTasksSurviveSnapshotAndSuspend(t *testing.T) {
	cases := []string{"write_pipe", "sendmsg_unix", "waitall_tcp", "stop_reported", "robust_mutex"}
	g := newGuest(t)
	g.start(cases...)
	g.must("snapshot", "create", g.name, "files")
	g.must("suspend", g.name)
	g.must("resume", g.name)
	g.finish(cases...)
}

// The limit only keeps new ones from being made.
func TestMoreThreadsThanTheLimit(t *testing.T) {
	g := newGuest(t)
	g.start("many_threads")
	g.must("set", g.name, "--numproc", "100")
	g.migrate()
	g.must("suspend", g.name)
	g.must("resume", g.name)
	g.must("set", g.name, "--numproc", "4096")
	g.finish("many_threads")
}

// Without objects in the container's own IPC namespace, CRIU dumps from inside it.
func TestSegmentsOnlyInNestedNamespace(t *testing.T) {
	g := newGuest(t)
	g.start("system_v_nested")
	g.migrate()
	g.finish("system_v_nested")
}
