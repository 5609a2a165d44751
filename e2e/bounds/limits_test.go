package bounds

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/multiply"
	"github.com/vzcluster/vzcluster/internal/limittest"
)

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
		{"thread_filters", "seccomp filters"}, {"peer_groups", "groups of unix sockets' peers"}, {"tmpfs_attributes", "extended attributes in tmpfs"},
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
