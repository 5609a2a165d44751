package cluster

import (
	"fmt"
	"slices"
	"time"
)

// Belongings are what the masters keep for a container beside its parameters. A backup records them from store format 6 on.
type Belongings struct {
	Schedule BackupSchedule `json:"schedule,omitzero"`
	Ports    *Ports         `json:"ports,omitempty"` // nil: not recorded
}

// Ports are the forwards of one container. Records hold a pointer, so that they stay comparable.
type Ports []Port

// Port is a [Forward] as its container sees it.
type Port struct {
	Network    string `json:"network"`
	Protocol   string `json:"protocol"`
	Port       int    `json:"port"`
	TargetPort int    `json:"target_port"`
	LastPort   int    `json:"last_port,omitempty"`
}

// List returns the ports.
func (p *Ports) List() []Port {
	if p == nil {
		return nil
	}
	return *p
}

// Clone returns a deep copy.
func (p *Ports) Clone() *Ports {
	if p == nil {
		return nil
	}
	return new(slices.Clone(*p))
}

// To returns the forward of the port to c.
func (p Port) To(c Container) Forward {
	return Forward{Protocol: p.Protocol, Port: p.Port, LastPort: p.LastPort, TargetPort: p.TargetPort, CTID: c.CTID, Created: c.Created}
}

// Validate checks a port that an archive names.
func (p Port) Validate() error {
	if err := validateWord("network", p.Network, "main"); err != nil {
		return err
	}
	return p.To(Container{}).Validate()
}

func (p Port) String() string {
	f := p.To(Container{})
	return fmt.Sprintf("%s of network %s to %s", f.Label(), p.Network, f.TargetPorts())
}

// Settings returns the schedule without what has come of it.
func (b BackupSchedule) Settings() BackupSchedule {
	b.Next, b.LastSuccess, b.LastError = time.Time{}, time.Time{}, ""
	return b
}
