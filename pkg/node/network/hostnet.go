package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// survey reports the host's own bridges and what its firewall drops. If it cannot list them, it repeats the last report.
func (h *Host) survey(underlay netip.Addr) (cluster.HostNet, error) {
	h.surveying.Lock()
	defer h.surveying.Unlock()
	report, err := h.bridges()
	if err == nil {
		err = h.keepFirewall(&report, underlay)
		h.surveyed = report
	}
	return h.surveyed, err
}

func (h *Host) bridges() (cluster.HostNet, error) {
	bridges, err := redump(hostBridges)
	if err != nil {
		return cluster.HostNet{}, fmt.Errorf("list the bridges: %w", err)
	}
	if i := slices.IndexFunc(bridges, func(l netlink.Link) bool { return l.Attrs().Name == h.Bridge }); i > 0 {
		bridges[0], bridges[i] = bridges[i], bridges[0]
	}
	report := cluster.HostNet{DefaultBridge: h.Bridge}
	for _, br := range bridges[:min(len(bridges), cluster.MaxBridges)] {
		name := br.Attrs().Name
		report.Bridges = append(report.Bridges, name)
		if !isUp(br) {
			note(&report.Unusable, name, "bridge "+name+" is down")
		}
	}
	slices.Sort(report.Bridges)
	if gateway, err := netip.ParseAddr(h.Gateway); err == nil && slices.ContainsFunc(prefixesOf(h.Bridge), func(p netip.Prefix) bool { return p.Addr() == gateway }) {
		report.Gateway = gateway
	}
	return report, nil
}

// note keeps the first reason for a key. A report without any has no map, as one from the store.
func note(reasons *map[string]string, key, why string) {
	if *reasons == nil {
		*reasons = map[string]string{}
	}
	(*reasons)[key] = cmp.Or((*reasons)[key], why)
}

func isUp(l netlink.Link) bool { return l.Attrs().Flags&net.FlagUp != 0 }

func isHostBridge(l netlink.Link) bool {
	return l.Type() == "bridge" && !cluster.IsNetworkBridge(l.Attrs().Name)
}

// linksOfKind lists the devices of one kind. The kernel filters, since a full node has thousands of other devices; but not if it does not know the kind.
func linksOfKind(name string) (all []netlink.Link, err error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	req.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	req.AddData(nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(nl.RTEXT_FILTER_VF))) // without a mask the list silently ends at a large device
	kind := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	kind.AddRtAttr(unix.IFLA_INFO_KIND, nl.ZeroTerminated(name))
	req.AddData(kind)
	replies, err := req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	for _, reply := range replies {
		l, failure := netlink.LinkDeserialize(nil, reply)
		if err = errors.Join(err, failure); failure == nil && l.Type() == name {
			all = append(all, l)
		}
	}
	return all, err
}

// hostBridges lists the bridges but those of created networks.
func hostBridges() ([]netlink.Link, error) {
	all, err := linksOfKind("bridge")
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(l netlink.Link) bool { return !isHostBridge(l) }), nil
}

// Watch calls changed when [Host.Sync] may have something new to say or to repair, until the context ends.
func (h *Host) Watch(ctx context.Context, changed func()) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { h.watchFirewall(ctx, changed) })
	for ctx.Err() == nil {
		watchBridges(ctx, changed)
		select { // the kernel has dropped messages
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// watchFirewall polls, because iptables-legacy announces no changes.
func (h *Host) watchFirewall(ctx context.Context, changed func()) {
	tick := time.NewTicker(2 * time.Second)
	defer tick.Stop()
	for h.Firewall != FirewallOff {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if h.firewall.Stale() {
			changed()
		}
	}
}

func watchBridges(ctx context.Context, changed func()) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	updates := make(chan netlink.LinkUpdate, 64)
	if netlink.LinkSubscribe(updates, ctx.Done()) != nil {
		return
	}
	changed() // what happened before the subscription
	type state struct {
		name string
		up   bool
	}
	known := map[int]state{}
	for u := range updates {
		if u.Family == unix.AF_BRIDGE || !isHostBridge(u.Link) {
			continue
		}
		index, now := u.Attrs().Index, state{u.Attrs().Name, isUp(u.Link)}
		if u.Header.Type == unix.RTM_DELLINK {
			delete(known, index)
			changed()
		} else if known[index] != now {
			known[index] = now
			changed()
		}
	}
}
