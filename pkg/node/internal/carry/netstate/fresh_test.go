package netstate

import (
	"errors"
	"fmt"
	"net"
	"os"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// inUse calls f in a namespace whose devices are up.
func inUse(t testing.TB, f func(*carry.Guest) error) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	err := thread.Do(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "eth1"
		if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: device}); err != nil {
			return err
		}
		for _, name := range []string{"lo", "eth1", device} {
			l, err := netlink.LinkByName(name)
			if err == nil {
				err = netlink.LinkSetUp(l)
			}
			if err != nil {
				return err
			}
		}
		g := &carry.Guest{Init: unix.Gettid(), Here: true}
		defer g.Close()
		return f(g)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestUsedNamespaceIsLikeANewOne(t *testing.T) {
	inUse(t, func(g *carry.Guest) error {
		found, err := uncarried(g)
		if len(found) > 0 {
			t.Errorf("it has %q", found)
		}
		var u Devices
		if err := u.Save(g); err != nil || len(u.Changed) > 0 {
			t.Errorf("its devices have %+v, %v", u.Changed, err)
		}
		return err
	})
}

func TestOffloadsWhileMemoryIsShort(t *testing.T) {
	defer func(size int) { nlmsg.ReadSize = size }(nlmsg.ReadSize)
	nlmsg.ReadSize = nlmsg.SureSize
	inUse(t, func(g *carry.Guest) error {
		if err := setOffloads(g, device, nil, []string{"highdma"}); err != nil {
			return err
		}
		var u Devices
		err := u.Save(g)
		if want := map[string]settings{device: {Off: []string{"highdma"}}}; !reflect.DeepEqual(u.Changed, want) {
			t.Errorf("its devices have %+v, want %+v", u.Changed, want)
		}
		have, _ := readSettings(g)
		if on := have[device].On; !slices.Contains(on, "tx-scatter-gather") || slices.Contains(on, "highdma") {
			t.Errorf("%s has %q", device, on)
		}
		return err
	})
}

func TestDumpThatIsCutShortIsAnError(t *testing.T) {
	defer func(size int) { nlmsg.ReadSize = size }(nlmsg.ReadSize)
	nlmsg.ReadSize = nlmsg.SureSize
	inUse(t, func(g *carry.Guest) error {
		all, err := families(g)
		f := named(all, ethtool)
		withNames := nlmsg.Message{Type: f.id, Flags: unix.NLM_F_DUMP, Header: f.header(unix.ETHTOOL_MSG_FEATURES_GET)}
		if _, err := (request{protocol: unix.NETLINK_GENERIC, Message: withNames}).ask(g); !errors.Is(err, unix.EMSGSIZE) {
			t.Errorf("the answer is %v", err)
		}
		return err
	})
}

func TestLargeDeviceHidesNone(t *testing.T) {
	for names, readable := range map[int]bool{30: true, 270: false} {
		inUse(t, func(g *carry.Guest) error {
			lo, err := netlink.LinkByName("lo")
			for i := 0; i < names && err == nil; i++ {
				err = netlink.LinkAddAltName(lo, fmt.Sprintf("%0121d", i))
			}
			if all, err := links(g); readable && len(all) != 3 || !readable && !errors.Is(err, unix.EMSGSIZE) {
				t.Errorf("with %d other names: %d devices, %v", names, len(all), err)
			}
			return err
		})
	}
}

func TestLargeRouteEndsItsDump(t *testing.T) {
	defer func(size int) { nlmsg.ReadSize = size }(nlmsg.ReadSize)
	nlmsg.ReadSize = nlmsg.SureSize
	inUse(t, func(g *carry.Guest) error {
		l, err := netlink.LinkByName(device)
		_, to, _ := net.ParseCIDR("fd01::/64")
		for i := 1; i < 200 && err == nil; i++ {
			err = netlink.RouteAppend(&netlink.Route{LinkIndex: l.Attrs().Index, Dst: to, Gw: net.ParseIP(fmt.Sprintf("fe80::%d", i))})
		}
		for range 2 {
			if all, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETROUTE, make([]byte, unix.SizeofRtMsg)); !errors.Is(err, unix.EMSGSIZE) {
				t.Errorf("%d routes, %v", len(all), err)
			}
		}
		return err
	})
}

// The kernel goes on with the list at a position, also if addresses before it have gone.
func TestVanishingAddressesHideNoOthers(t *testing.T) {
	const lasting, vanishing = 1000, 100
	inUse(t, func(g *carry.Guest) error {
		h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
		if err != nil {
			return err
		}
		defer h.Close()
		l, err := h.LinkByName(device)
		address := func(i int) *netlink.Addr {
			return &netlink.Addr{IPNet: netlink.NewIPNet(net.IPv4(10, 0, byte(i>>8), byte(i)))}
		}
		for i := 0; i < vanishing+lasting && err == nil; i++ {
			err = h.AddrAdd(l, address(i))
		}
		if err != nil {
			return err
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		for i := range vanishing {
			wg.Go(func() {
				time.Sleep(time.Duration(i) * 10 * time.Microsecond)
				if err := h.AddrDel(l, address(i)); err != nil {
					t.Error(err)
				}
			})
			all, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETADDR, append([]byte{unix.AF_INET}, make([]byte, unix.SizeofIfAddrmsg-1)...))
			all = slices.DeleteFunc(all, func(m nlmsg.Message) bool {
				return m.Attrs.BigEndian(unix.IFA_LOCAL)>>24 != 10 || m.Attrs.BigEndian(unix.IFA_LOCAL)&0xffff < vanishing
			})
			if wg.Wait(); len(all) != lasting || err != nil {
				t.Errorf("%d of %d lasting addresses, %v", len(all), lasting, err)
			}
		}
		return nil
	})
}

// Nothing here names these, as nothing names what a later kernel adds.
func TestUnknownStateDiffers(t *testing.T) {
	inUse(t, func(g *carry.Guest) error {
		before := accountedTables
		defer func() { accountedTables, freshCache.fresh = before, nil }()
		accountedTables = slices.DeleteFunc(slices.Clone(before), func(name string) bool { return name == "packet" })
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		all, err := links(g)
		if err != nil {
			return err
		}
		all[0].raw = all[0].raw.AddUint32(999, 0)
		found, err := uncarried(g)
		if want := []string{"set up entries in /proc/net/packet", `changed the attribute 999 of "lo"`}; !slices.Equal(found, want) {
			t.Errorf("it has %q, want %q", found, want)
		}
		return err
	})
}

// BenchmarkConfirmation is what runs beside the dump.
func BenchmarkConfirmation(b *testing.B) {
	inUse(b, func(g *carry.Guest) error {
		for b.Loop() {
			g.Refresh()
			if _, err := uncarried(g); err != nil {
				return err
			}
			if err := new(Devices).Save(g); err != nil {
				return err
			}
		}
		return nil
	})
}
