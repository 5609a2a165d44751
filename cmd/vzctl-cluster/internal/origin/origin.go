// Package origin copies a running container out of a Proxmox, Incus or LXC host, over ssh.
//
//	Dial -> Open -> Copy ... -> Halt -> Copy -> Retire
//
// From Halt until Retire the host starts the container again if the connection ends. So a copy may be started only after Retire has succeeded,
// and after that only Revive starts the original.
package origin

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
)

// Original is a container on another host.
type Original struct {
	Address
	// Container is its configuration, completed by what it has while it runs.
	Container *foreign.Container
	// Firewall is empty unless the host is Proxmox.
	Firewall foreign.FirewallFiles
	// Warn is told of files that are left out.
	Warn func(format string, args ...any)

	session  *session
	platform string
	trees    []*tree
	mounted  []mount // when it was last seen running
	stage    stage
}

type stage int

const (
	running stage = iota
	halted        // or about to be
	retired       // or about to be
)

// Dial connects, and reads the configuration. conf, unless nil, takes the place of the host's. Call Close.
func Dial(ctx context.Context, to Address, conf []byte) (*Original, error) {
	s, err := dial(ctx, to, "")
	if err != nil {
		return nil, err
	}
	defer s.interruptBy(ctx)()
	o := &Original{Address: to, session: s}
	if err := o.describe(conf); err != nil {
		return nil, s.abort(err)
	}
	return o, nil
}

// Close ends the connection.
func (o *Original) Close() { _ = o.session.close() } // the reason is this call

func (o *Original) describe(conf []byte) error {
	reply, err := o.session.call(9, "describe")
	if err != nil {
		return err
	}
	platform, own := reply[0], []byte(reply[1])
	c, ownErr := foreign.Parse(own)
	if conf != nil {
		onHost := c
		if c, err = foreign.Parse(conf); err == nil && ownErr == nil {
			c.Autostart, c.Ephemeral = onHost.Autostart, onHost.Ephemeral
		}
	} else {
		err = ownErr
	}
	if err != nil {
		return fmt.Errorf("its configuration: %w", err)
	}
	if c.Ephemeral {
		return fmt.Errorf("container %s is ephemeral, so stopping it would delete it; turn that off, or import an archive", o.Name)
	}
	if c.Format != foreign.Proxmox {
		c.SetName(foreign.Setting{Parameter: "name", Value: o.Name})
	}
	if err := c.ObserveIDs(reply[2], reply[3]); err != nil {
		return fmt.Errorf("its IDs: %w", err)
	}
	if err := observeNetwork(c, strings.TrimSpace(reply[4]), reply[5:]); err != nil {
		return fmt.Errorf("its interfaces: %w", err)
	}
	o.platform, o.Container = platform, c
	if platform != "pct" {
		return nil
	}
	if reply, err = o.session.call(2, "firewall"); err == nil {
		o.Firewall = foreign.FirewallFiles{Guest: []byte(reply[0]), Cluster: []byte(reply[1])}
	}
	return err
}

// Halt stops the container. killed: its init had not done so in time.
func (o *Original) Halt(ctx context.Context, timeout time.Duration) (killed bool, err error) {
	defer o.session.interruptBy(ctx)()
	o.stage = halted
	reply, err := o.session.call(1, "halt", strconv.Itoa(max(1, int(timeout.Seconds()))))
	return err == nil && reply[0] != "", err
}

// Retire keeps the container stopped, also when its host boots.
func (o *Original) Retire(ctx context.Context) error {
	defer o.session.interruptBy(ctx)()
	o.stage = retired
	_, err := o.session.call(0, "retire", flag(o.Container.Autostart))
	return err
}

func flag(on bool) string {
	if on {
		return "1"
	}
	return "0"
}

// Revive has the container run as before, and says how that went. No copy of it may be running.
func (o *Original) Revive(ctx context.Context) string {
	if o.stage == running {
		return "the original was not stopped"
	}
	revive := func() error {
		defer o.session.interruptBy(ctx)()
		_, err := o.session.call(0, "revive", flag(o.stage == retired && o.Container.Autostart))
		return err
	}
	err := ErrLost
	if !o.session.isClosed() {
		err = revive()
	}
	if err != nil && o.session.cmd.ProcessState.ExitCode() == exitRevived && o.stage == halted {
		err = nil
	}
	if err != nil && o.stage == halted { // a second session must not start it while the first may hold its file systems
		return fmt.Sprintf("%s starts the original again, at the latest %v after the connection's end; check that it runs", o.Host, Silence)
	}
	if err != nil {
		var again *session
		if again, err = dial(ctx, o.Address, o.platform); err == nil {
			o.session = again
			err = revive()
		}
	}
	if err != nil {
		return fmt.Sprintf("the original may be stopped, with its autostart off (%v); start it on %s", err, o.Host)
	}
	return "the original runs again"
}
