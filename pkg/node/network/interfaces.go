package network

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Interfaces are all of one container, eth0 first.
type Interfaces []Config

// each goes on after an error: one broken interface must not leave the others as they were.
func (all Interfaces) each(do func(Config) error) error {
	var errs []error
	for _, c := range all {
		errs = append(errs, do(c))
	}
	return errors.Join(errs...)
}

// Check is [CheckBridge] for each.
func (all Interfaces) Check() error {
	return all.each(func(c Config) error { return CheckBridge(c.Bridge) })
}

// Prepare makes what does not need the container's network namespace, so that a restore has less to do.
func (all Interfaces) Prepare() error {
	return all.each(func(c Config) error {
		if _, err := reserved.program(latitudeOf(c)); err != nil || c.Rate == 0 {
			return err
		}
		br, err := netlink.LinkByName(c.Bridge)
		if err == nil {
			_, err = ensureShaper(c, br.Attrs().MTU)
		}
		return err
	})
}

// Close is [ClosePort] for each. When it returns no frame is on its way to the container.
func (all Interfaces) Close() error {
	return errors.Join(all.each(ClosePort), all.each(emptyQueue), all.each(stopProxying))
}

// Open is [OpenPort] for each.
func (all Interfaces) Open() error { return all.each(OpenPort) }

// Plug is [Plug] for each.
func (all Interfaces) Plug() error { return all.each(Plug) }

// Forget is [Forget] for each.
func (all Interfaces) Forget() error { return all.each(Forget) }

// Withdraw makes the host stop attracting the container's traffic. [Interfaces.Open] undoes it.
func (all Interfaces) Withdraw() error {
	return all.each(func(c Config) error { return driverOf(c.Driver).withdraw(c) })
}

// Announce is [Announce] for each.
func (all Interfaces) Announce(ctx context.Context) error {
	return all.each(func(c Config) error { return Announce(ctx, c) })
}

// Detach removes the interfaces and all that the host has for them. Idempotent.
func (all Interfaces) Detach() error {
	return errors.Join(all.Withdraw(), all.each(func(c Config) error { return errors.Join(Detach(c.Host), Detach(shaperName(c.Host))) }))
}

// Traffic returns the bytes that the container has received and sent since the interfaces were attached.
func (all Interfaces) Traffic() (received, sent uint64) {
	for _, c := range all {
		if l, err := netlink.LinkByName(c.Host); err == nil && l.Attrs().Statistics != nil {
			s := l.Attrs().Statistics // what the host's end sends, the container receives
			received, sent = received+s.TxBytes, sent+s.RxBytes
		}
	}
	return received, sent
}

// Attachment records how a running container is attached, for later agents and for the guard. It is kept on a tmpfs.
type Attachment struct {
	Spec       cluster.Network `json:"spec"` // the parameters that are in force
	Interfaces Interfaces      `json:"interfaces"`
}

// Save replaces the file atomically.
func (a Attachment) Save(path string) error {
	raw, err := json.Marshal(a)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", raw, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// LoadAttachment returns [os.ErrNotExist] for a container that does not run, or that an older agent has started.
func LoadAttachment(path string) (a Attachment, err error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return a, err
	}
	if err := json.Unmarshal(raw, &a); err != nil {
		return a, fmt.Errorf("%s: %w", path, err)
	}
	return a, nil
}

// Holders are the [Holder]s of all interfaces of a container.
type Holders []*Holder

// Hold makes a holder for each interface.
func (all Interfaces) Hold() (hs Holders, err error) {
	for _, c := range all {
		h, err := NewHolder(c)
		if err != nil {
			return nil, errors.Join(err, hs.Close())
		}
		hs = append(hs, h)
	}
	return hs, nil
}

func (hs Holders) each(do func(*Holder) error) error {
	var errs []error
	for _, h := range hs {
		errs = append(errs, do(h))
	}
	return errors.Join(errs...)
}

// Redirect is [Holder.Redirect] for each.
func (hs Holders) Redirect() error { return hs.each((*Holder).Redirect) }

// Drain is [Holder.Drain] for each.
func (hs Holders) Drain() error { return hs.each((*Holder).Drain) }

// Loosen is [Holder.Loosen] for each.
func (hs Holders) Loosen() error { return hs.each((*Holder).Loosen) }

// Close is [Holder.Close] for each.
func (hs Holders) Close() error { return hs.each((*Holder).Close) }

// PutBack is [Holder.PutBack] for each.
func (hs Holders) PutBack() (held, dropped int, err error) {
	err = hs.each(func(h *Holder) error {
		n, lost, err := h.PutBack()
		held, dropped = held+n, dropped+lost
		return err
	})
	return held, dropped, err
}

// Forward is PutBack for a container that has left, after [Interfaces.Forget].
func (hs Holders) Forward() (held, dropped int, err error) {
	for _, h := range hs {
		h.mu.Lock()
		h.router = driverOf(h.c.Driver).router()
		h.mu.Unlock()
	}
	return hs.PutBack()
}
