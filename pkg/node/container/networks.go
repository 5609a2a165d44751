package container

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

var _ node.Networker = (*Runtime)(nil)

// DefineNetworks implements [node.Networker].
func (r *Runtime) DefineNetworks(networks []cluster.NodeNetwork) { r.networks.Define(networks) }

// SyncNetworks implements [node.Networker]. The definitions are kept on disk, so that a host has its networks before it hears from a master.
func (r *Runtime) SyncNetworks(underlay netip.Addr) (cluster.NodeNet, error) {
	file := r.cfg.networksFile()
	stored, _ := os.ReadFile(file) // without it, the leader's next directive has them
	networks, known := r.networks.Defined()
	var errs []error
	if !known && json.Unmarshal(stored, &networks) == nil {
		r.networks.Define(networks)
	} else if raw, err := json.Marshal(networks); err == nil && !bytes.Equal(raw, stored) && len(networks)+len(stored) > 0 {
		errs = append(errs, writeDurably(file, raw, 0o600))
	}
	reserved, err := r.recallReserved()
	errs = append(errs, err)
	status, err := r.networks.Sync(underlay)
	protected, failure := r.protectAll()
	status.AntiSpoofing, errs = reserved.AntiSpoofing && protected, append(errs, failure)
	if slices.ContainsFunc(networks, func(n cluster.NodeNetwork) bool { return n.Driver == cluster.DriverRouted }) {
		for _, ctid := range r.attached() {
			errs = append(errs, r.repairRoutes(ctid))
		}
	}
	return status, errors.Join(append(errs, err)...)
}

// repairRoutes leaves a container alone that an order is being carried out for.
func (r *Runtime) repairRoutes(ctid string) error {
	unlock, ok := r.locks.tryLock(ctid)
	if !ok {
		return nil
	}
	defer unlock()
	return r.interfacesOf(ctid).Repair()
}

// ProbeAddresses implements [node.Networker].
func (r *Runtime) ProbeAddresses(ctx context.Context, p cluster.AddressProbe) (map[string]string, error) {
	if r.cfg.NoAddressProbe {
		return nil, nil
	}
	return r.networks.Probe(ctx, p)
}

func (r *Runtime) attachmentFile(ctid string) string {
	return filepath.Join(r.cfg.RunDir, "net", ctid+".json")
}

// attached lists the containers that have an attachment file.
func (r *Runtime) attached() (ctids []string) {
	entries, _ := os.ReadDir(filepath.Dir(r.attachmentFile(""))) // made with the first one
	for _, e := range entries {
		if ctid, ok := strings.CutSuffix(e.Name(), ".json"); ok && isCTID(ctid) {
			ctids = append(ctids, ctid)
		}
	}
	return ctids
}

// planNetwork records the interfaces that a container is about to get.
func (r *Runtime) planNetwork(c cluster.Container) error {
	n, err := r.networks.Interfaces(c.CTID, c.Spec.Net)
	if err != nil {
		return err
	}
	return network.Attachment{Spec: c.Spec.Net, Interfaces: n}.Save(r.attachmentFile(c.CTID))
}

// attachment returns the container's interfaces, ok false if it has none.
func (r *Runtime) attachment(c cluster.Container) (n network.Interfaces, ok bool) {
	a := r.inForce(c)
	return a.Interfaces, len(a.Interfaces) > 0
}

func (r *Runtime) inForce(c cluster.Container) network.Attachment {
	a, err := network.LoadAttachment(r.attachmentFile(c.CTID))
	if err != nil { // an older agent has started it, so it is on a bridge of the node, which cannot fail to be found
		a.Spec = c.Spec.Net
		a.Interfaces, _ = r.networks.Interfaces(c.CTID, c.Spec.Net)
	}
	return a
}

// interfacesOf is attachment for a caller without the record.
func (r *Runtime) interfacesOf(ctid string) network.Interfaces {
	if a, err := network.LoadAttachment(r.attachmentFile(ctid)); err == nil {
		return a.Interfaces
	}
	return network.Interfaces{{Host: network.HostName(ctid)}}
}

func (r *Runtime) detachNetwork(ctid string) error {
	if err := r.interfacesOf(ctid).Detach(); err != nil {
		return err
	}
	return removeIfThere(r.attachmentFile(ctid))
}

// sameInterfaces compares all but the DNS parameters.
func sameInterfaces(a, b cluster.Network) bool {
	a.Nameserver, a.Search, b.Nameserver, b.Search = nil, nil, nil, nil
	return reflect.DeepEqual(a, b)
}

// networkInForce refuses a container whose interfaces are not those that a target would make.
func (r *Runtime) networkInForce(c cluster.Container) error {
	if !sameInterfaces(r.inForce(c).Spec, c.Spec.Net) {
		return errors.New("the last change of its network parameters is not in force")
	}
	return nil
}

// applyNetwork brings the interfaces, the host name and the guest's files from old to c.
func (r *Runtime) applyNetwork(ctx context.Context, old, c cluster.Container, runs bool, pid int) error {
	if !runs {
		if reflect.DeepEqual(namesOf(old), namesOf(c)) {
			return nil
		}
		dir, err := r.files(ctx, r.rootDir(c.CTID))
		if err != nil {
			return err
		}
		return r.updateNames(dir, old, c)
	}
	if a := r.inForce(old); !sameInterfaces(a.Spec, c.Spec.Net) {
		want, err := r.networks.Interfaces(c.CTID, c.Spec.Net)
		if err != nil {
			return err
		}
		if a.Interfaces, err = a.Interfaces.Update(ctx, want, pid); err == nil {
			a.Spec = c.Spec.Net
		} else {
			a.Spec = cluster.Network{} // some of either: the next change compares the interfaces
		}
		if err := errors.Join(err, a.Save(r.attachmentFile(c.CTID))); err != nil {
			return err
		}
	}
	if hostname(old) != hostname(c) {
		if err := setHostname(pid, hostname(c)); err != nil {
			return err
		}
	}
	return r.updateNames(r.mountPoint(c.CTID), old, c)
}
