package secgroup

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The filters share the priority of package network's, which come before a rate limit's.
const priority, handle = 1, 4

// tcFilter is that of a direction. What the host's end sends, the container receives.
func tcFilter(l netlink.Link, dir direction, fd int) *netlink.BpfFilter {
	parent := map[direction]uint32{inward: netlink.HANDLE_MIN_EGRESS, outward: netlink.HANDLE_MIN_INGRESS}[dir]
	return &netlink.BpfFilter{Fd: fd, Name: "security-groups", DirectAction: true,
		FilterAttrs: netlink.FilterAttrs{LinkIndex: l.Attrs().Index, Parent: parent, Handle: handle, Priority: priority, Protocol: unix.ETH_P_ALL}}
}

// attach replaces each direction's program atomically. The device has its clsact qdisc from the host filter.
func (f *filter) attach(l netlink.Link) error {
	for dir, p := range f.programs {
		if err := netlink.FilterReplace(tcFilter(l, direction(dir), p.FD())); err != nil {
			return fmt.Errorf("tc filter on %s: %w", l.Attrs().Name, err)
		}
	}
	return nil
}

func detach(l netlink.Link) error {
	for _, dir := range []direction{inward, outward} {
		if err := netlink.FilterDel(tcFilter(l, dir, -1)); err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EINVAL) { // no such filter, or no qdisc
			return fmt.Errorf("remove a tc filter from %s: %w", l.Attrs().Name, err)
		}
	}
	return nil
}

// stateOn opens that of a device's filter; the zero value if it has none.
func stateOn(l netlink.Link) (state, error) {
	all, err := netlink.FilterList(l, netlink.HANDLE_MIN_EGRESS)
	for _, f := range all {
		if b, ok := f.(*netlink.BpfFilter); ok && b.Priority == priority && b.Handle == handle {
			return stateOf(ebpf.ProgramID(b.Id))
		}
	}
	return state{}, err
}

// eachDevice visits those that a container has. The guest can delete one at any time.
func (h *Filters) eachDevice(ctid string, visit func(netlink.Link) error) error {
	var errs []error
	for _, name := range h.devices(ctid) {
		l, err := netlink.LinkByName(name)
		if err == nil {
			err = visit(l)
		}
		if _, missing := errors.AsType[netlink.LinkNotFoundError](err); !missing && !errors.Is(err, unix.ENODEV) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

type attachKey struct{}

// Attaching returns a context under which [Protect] gives a device the container's filter, if [Filters.Set] has given it one.
func (h *Filters) Attaching(ctx context.Context, ctid string) context.Context {
	return context.WithValue(ctx, attachKey{}, func(l netlink.Link) error {
		defer h.lock()()
		switch f := h.all[ctid]; {
		case f == nil:
			return nil
		case f.programs == nil:
			return errors.New("its security groups are not loaded")
		default:
			return f.attach(l)
		}
	})
}

// Protect is for a new device, before it is a port.
func Protect(ctx context.Context, l netlink.Link) error {
	if attach, ok := ctx.Value(attachKey{}).(func(netlink.Link) error); ok {
		return attach(l)
	}
	return nil
}
