package firewall

import (
	"fmt"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/limittest"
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
