package network

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A rate limit is two token buckets: one on the host's end of the interface, and one on an ifb device that the container's frames are
// redirected through. Both are out of the container's reach.
const (
	shaperPrefix = "vi"
	burstTime    = 20 * time.Millisecond // of traffic that may pass at once: covers a late timer
	queueTime    = 50 * time.Millisecond // of traffic that may wait
	minQueue     = 32                    // frames, so that TCP works at low rates
)

func shaperName(host string) string { return shaperPrefix + host[min(2, len(host)):] }

func tokenBucket(l netlink.Link, bits uint64, mtu int) *netlink.Tbf {
	rate, frame := bits/8, uint64(mtu+etherLen)
	bytesIn := func(d time.Duration) uint64 { return min(rate*uint64(d/time.Millisecond)/1000, 1<<28) }
	burst := max(bytesIn(burstTime), 2*frame)
	return &netlink.Tbf{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: l.Attrs().Index, Handle: netlink.MakeHandle(1, 0), Parent: netlink.HANDLE_ROOT},
		Rate: rate, Buffer: netlink.Xmittime(rate, uint32(burst)), Limit: uint32(burst + max(bytesIn(queueTime), minQueue*frame))}
}

// ensureShaper makes or changes the ifb device of an interface with a limit.
func ensureShaper(c Config, mtu int) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.TxQLen = shaperName(c.Host), mtu, 1000
	ifb, err := ensureLink(&netlink.Ifb{LinkAttrs: attrs})
	if err == nil {
		err = cmp.Or(sysctl("ipv6/conf", attrs.Name, "disable_ipv6", "1"), netlink.QdiscReplace(tokenBucket(ifb, c.Rate, mtu)), netlink.LinkSetUp(ifb))
	}
	if err != nil {
		return nil, fmt.Errorf("rate limit of %s (modules ifb, sch_tbf): %w", c.Host, err)
	}
	return ifb, nil
}

// limit sets or changes an interface's rate limit.
func limit(host netlink.Link, c Config) error {
	if c.Rate == 0 {
		return nil
	}
	ifb, err := ensureShaper(c, host.Attrs().MTU)
	if err != nil {
		return err
	}
	redirect := &netlink.U32{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: host.Attrs().Index, Parent: netlink.HANDLE_MIN_INGRESS, Priority: priorityShaper, Protocol: unix.ETH_P_ALL},
		Actions:     []netlink.Action{netlink.NewMirredAction(ifb.Attrs().Index)},
	}
	err = cmp.Or(netlink.QdiscReplace(tokenBucket(host, c.Rate, host.Attrs().MTU)), addClsact(host),
		deleteFilter(host, netlink.HANDLE_MIN_INGRESS, priorityShaper, 0), netlink.FilterAdd(redirect))
	if err != nil {
		return fmt.Errorf("rate limit of %s (modules cls_u32, act_mirred): %w", c.Host, err)
	}
	return nil
}

// unlimit undoes limit.
func unlimit(host netlink.Link) error {
	err := netlink.QdiscDel(tokenBucket(host, 8, 0))
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL) {
		err = nil
	}
	return errors.Join(err, deleteFilter(host, netlink.HANDLE_MIN_INGRESS, priorityShaper, 0), Detach(shaperName(host.Attrs().Name)))
}

// emptyQueue returns when no frame waits for the container in its token bucket: one that came during a dump would change a socket that
// is being read. What has not left in the time that a full queue usually takes is dropped.
func emptyQueue(c Config) error {
	if c.Rate == 0 {
		return nil
	}
	host, err := netlink.LinkByName(c.Host)
	if err != nil {
		return err
	}
	for deadline := time.Now().Add(burstTime + queueTime); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		all, err := netlink.QdiscList(host)
		waiting := slices.ContainsFunc(all, func(q netlink.Qdisc) bool {
			s := q.Attrs().Statistics
			return q.Type() == "tbf" && (s == nil || s.Queue == nil || s.Queue.Qlen > 0)
		})
		if err == nil && !waiting {
			return nil
		}
	}
	bucket := tokenBucket(host, c.Rate, host.Attrs().MTU)
	return cmp.Or(netlink.QdiscDel(bucket), netlink.QdiscAdd(bucket))
}
