package bounds

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/multiply"
	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const copied = "bytes in attributes, filters and groups"

// Real objects are counted as what they are: the check has no objection to a few less than the limit, and names it for one more.
func TestCountsOfRealGuests(t *testing.T) {
	for _, tc := range []struct {
		kind, limit string
	}{
		{"processes", "processes"}, {"threads", "threads"}, {"zombies", "zombies"},
		{"signals", "queued signals"}, {"timers", "POSIX timers"}, {"filters", "seccomp filters"},
		{"mappings", "mappings"}, {"shared_mappings", "objects of shared memory"}, {"memfds", "objects of shared memory"},
		{"eventfds", "descriptors"}, {"unix_sockets", "sockets"}, {"udp_sockets", "UDP and listening sockets"}, {"pipes", "pipes"}, {"fifos", "open FIFOs"},
		{"terminals", "pseudo-terminals"}, {"deleted_files", "deleted files"},
		{"epoll_entries", "epoll entries"}, {"watches", "inotify watches"}, {"locks", "file locks"},
		{"mounts", "mounts in one namespace"}, {"tmpfs_mounts", "tmpfs file systems"}, {"uts_namespaces", "UTS and IPC namespaces"},
		{"mount_namespaces", "mount namespaces"}, {"tmpfs_files", "files in tmpfs"},
		{"cgroups", "cgroups"}, {"queues", "IPC objects"}, {"messages", "System V messages"},
		{"tun_devices", "network devices"}, {"addresses", "addresses"}, {"routes", "routes and neighbours"}, {"routing_rules", "routing rules"},
		{"nft_chains", "firewall tables, chains and sets"}, {"nft_rules", "firewall rules"}, {"legacy_rules", "firewall rules"},
		{"thread_filters", "seccomp filters"}, {"tmpfs_attributes", "extended attributes"}, {"attribute_names", "bytes in the names of a file's attributes"},
		{"peer_groups", copied}, {"linked_attributes", copied}, {"deleted_attributes", copied}, {"socket_filters", copied}, {"cgroup_attributes", copied},
		{"filter_instructions", "instructions in seccomp filters"}, {"renumbered_entries", "epoll entries under another number"},
		{"nft_elements", "elements of nftables sets"}, {"ipset_elements", "elements of ipsets"},
	} {
		most := int(limittest.Value(t, tc.limit))
		for _, n := range []int{most - max(most/20, 40), most + 2} { // the guest has some of its own, and some objects come in pairs
			t.Run(fmt.Sprint(n, " ", tc.kind), func(t *testing.T) {
				ctx, _ := guestOf(t, multiply.Template(tc.kind))
				harness.Check(t, multiply.Make(ctx, c, "guest", tc.kind, n))
				found := blockers(t, ctx)
				if n < most && len(found) > 0 && found[0].Code != "slow-check" { // which is for a busy machine to decide
					t.Errorf("blockers: %v", found)
				}
				if n > most && (len(found) != 1 || found[0].Code != "too-many" || !strings.HasSuffix(found[0].Reason, fmt.Sprint(most, " ", tc.limit))) {
					t.Errorf("blockers: %v", found)
				}
			})
		}
	}
}

// What is within its limit moves, and what is beyond it has a blocker.
func TestSizesOfRealGuests(t *testing.T) {
	for _, tc := range []struct {
		kind, limit, ram, says string
		unit, margin           int
	}{
		{"groups", "their IDs on the host, as text", "2G", "groups", len(fmt.Sprint(takeover.FirstID, " ")), 0},
		{"path_bytes", "path of a directory, program or file in use", "2G", "path", 1, 0},
		{"tmpfs_path_bytes", "path in a tmpfs", "2G", "tmpfs", 1, 0},
		{"deleted_name_bytes", "name of a deleted file", "2G", "name is too long", 1, 0},
		{"deleted_mib", "deleted files together, if that is more than the container's RAM", "64M", "together exceed", 1 << 20, 1}, // extents take blocks too
		{"deleted_mib", "size of a deleted file", "2G", "CRIU's limit", 1 << 20, 1},
		{"nested_segment_bytes", "segments in a nested IPC namespace", "2G", "segments", 1, 0},
		{"message_bytes", "size of a System V message", "2G", "message queue", 1, 0},
		{"semaphores", "sets of semaphores", "2G", "sets of", 1, 0},
		{"set_size", "semaphores in a set", "2G", "sets of", 1, 0},
		{"unaccepted", "TCP connections without a descriptor", "2G", "TCP connection", 1, 0},
		{"unaccepted_kib", "bytes in those", "2G", "TCP connection", 1 << 10, 0},
	} {
		most := int(limittest.Value(t, tc.limit)) / tc.unit
		for _, n := range []int{most - tc.margin, most + 1} {
			t.Run(fmt.Sprint(n, " ", tc.kind), func(t *testing.T) {
				ctx, _ := guest(t)
				c.Run(t, ctx, "set", "guest", "--ram", tc.ram)
				harness.Check(t, multiply.Make(ctx, c, "guest", tc.kind, n))
				found := blockers(t, ctx)
				if said := slices.ContainsFunc(found, func(b cluster.Blocker) bool { return strings.Contains(b.Reason, tc.says) }); said != (n > most) {
					t.Fatalf("blockers: %.1000v", found)
				}
				if n <= most && n*tc.unit < 2<<30 { // a larger file exceeds the RAM
					c.Run(t, ctx, "migrate", "guest", "--to", "n2", "--mode", "stopcopy")
				}
			})
		}
	}
}

// Below these limits the first two guests would have another blocker, and the check of the third would take long.
func TestCountsBeyondTheirLimits(t *testing.T) {
	for _, tc := range []struct {
		kind, limit string
		n           int
	}{
		{"thread_groups", copied, int(limittest.Value(t, copied))},
		{"pipe_kib", "bytes in pipes", int(limittest.Value(t, "bytes in pipes"))>>10 + 4},
		{"one_epoll_set", "steps through epoll sets", 5 * 19000},
	} {
		t.Run(tc.kind, func(t *testing.T) {
			ctx, _ := guest(t)
			harness.Check(t, multiply.Make(ctx, c, "guest", tc.kind, tc.n))
			if found := blockers(t, ctx); len(found) != 1 || !strings.HasSuffix(found[0].Reason, tc.limit) {
				t.Errorf("blockers: %v", found)
			}
		})
	}
}

func TestGuestsWithinTheLimitsMove(t *testing.T) {
	for kind, n := range map[string]int64{
		"socket_filters":      limittest.Value(t, copied) * 9 / 10,
		"linked_attributes":   limittest.Value(t, copied) * 9 / 10,
		"splices":             3,
		"filter_instructions": 100000,
		"pipe_kib":            10000,
		"renumbered_entries":  3000,
	} {
		t.Run(kind, func(t *testing.T) {
			ctx, _ := guest(t)
			harness.Check(t, multiply.Make(ctx, c, "guest", kind, int(n)))
			c.Run(t, ctx, "migrate", "guest", "--to", "n2")
		})
	}
}
