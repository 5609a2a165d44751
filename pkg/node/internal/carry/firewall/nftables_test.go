package firewall

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

func TestLimitOfHandles(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("a network namespace needs root")
	}
	limittest.Try(t, "nftables handle that is kept", func(t *testing.T, n int64) error {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		runtime.LockOSThread() // never unlocked: the thread goes with the test
		must(unix.Unshare(unix.CLONE_NEWNET))
		c, err := nlmsg.Open(unix.NETLINK_NETFILTER)
		must(err)
		defer c.Close()
		tab := table{Family: unix.NFPROTO_IPV4, Attrs: none.AddText(attrTable, "t")}
		tab.Objects = []object{{unix.NFT_MSG_NEWCHAIN, uint64(n), tab.Attrs.AddText(unix.NFTA_CHAIN_NAME, "c")}}
		must(tab.load(c))
		request := tab.message(unix.NFT_MSG_GETCHAIN, 0, nil)
		chains, err := c.Dump(request, len(request.Header))
		if must(err); len(chains) != 1 {
			t.Fatalf("%d chains", len(chains))
		}
		if handle := chains[0].Attrs.BigEndian(unix.NFTA_CHAIN_HANDLE); handle != uint64(n) {
			return fmt.Errorf("it has become %d", handle)
		}
		return nil
	})
}

// The kernel ends the list of rules without an error at one that does not fit a datagram, and while its memory is short that is one page.
func TestRulesAreReadWholeOrNotAtAll(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("a network namespace needs root")
	}
	runtime.LockOSThread() // never unlocked: the thread goes with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	nft := exec.CommandContext(t.Context(), "nft", "-f", "-")
	nft.Stdin = strings.NewReader(`table ip t {
		map ports { type inet_service : verdict; elements = { 1 : jump a, 2 : goto b, 3 : drop }; }
		chain in { type filter hook input priority 0; tcp dport vmap @ports; udp dport vmap { 1 : jump a, 5-9 : jump b }; jump { counter; jump a; }; goto b; }
		chain a { counter; }
		chain b { jump a; ` + strings.Repeat("counter ", 120) + `; drop; }
	}
	table ip expired {
		map ports { type inet_service : verdict; flags timeout; elements = { 1 timeout 1ms : jump a }; }
		chain in { type filter hook input priority 0; tcp dport vmap @ports; }
		chain a { counter; }
	}`)
	if out, err := nft.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	time.Sleep(50 * time.Millisecond)
	read := func() (rules int, refused []cluster.Blocker) {
		err := here(func(g *carry.Guest) error {
			u, err := readRules(g)
			if err != nil {
				return err
			}
			for _, tab := range u.Tables {
				rules += len(tab.Rules)
			}
			refused, err = u.refusals(g)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return rules, refused
	}
	const all = 12
	if n, refused := read(); n != all || len(refused) > 0 {
		t.Errorf("%d rules, %v", n, refused)
	}
	defer func(size int) { nlmsg.ReadSize = size }(nlmsg.ReadSize)
	nlmsg.ReadSize = nlmsg.SureSize
	if n, refused := read(); n != all && (len(refused) != 1 || !strings.Contains(refused[0].Reason, `table "t"`)) {
		t.Errorf("while memory is short: %d rules, %v", n, refused)
	}
}
