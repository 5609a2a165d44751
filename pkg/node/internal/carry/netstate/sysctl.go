package netstate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/network"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

const (
	sysctlDir  = "/proc/sys/net/"
	pingGroups = "ipv4/ping_group_range"
	mptcp      = "mptcp/enabled"
)

// Sysctls is the unit for /proc/sys/net. All values travel, because the hosts' defaults may differ.
type Sysctls struct {
	Values []setting // "all" before "default" before the devices, since each can overwrite the later ones

	tree     sysctlTree
	defaults map[string]string
	changed  bool
}

type setting struct {
	Name, Value string
	Custom      bool // it differs from the source's default, so the target must accept it
}

// Name implements [carry.Unit].
func (*Sysctls) Name() string { return "sysctls" }

var defaultsCache struct {
	sync.Mutex
	values map[string]string
	read   time.Time
}

// Prepare finds the values of a new namespace on this host.
func (u *Sysctls) Prepare() error {
	c := &defaultsCache
	c.Lock()
	defer c.Unlock()
	if time.Since(c.read) > time.Minute { // some are inherited from the host's own settings
		values := map[string]string{}
		toDevice := strings.NewReplacer("/conf/default/", "/conf/"+device+"/", "/neigh/lo/", "/neigh/"+device+"/")
		err := thread.Do(func() error {
			_ = network.OwnTable() // as for a container, where possible: some defaults follow from the size of that table
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				return os.NewSyscallError("unshare", err)
			}
			all, err := allSysctls()
			for _, s := range all {
				values[s.Name], values[toDevice.Replace(s.Name)] = s.Value, s.Value
			}
			return err
		})
		if err != nil {
			return err
		}
		values["ipv6/conf/"+device+"/mtu"] = "1500\n"
		c.values, c.read = values, time.Now()
	}
	u.defaults = c.values
	return nil
}

// Arm reads ahead, so that Save has little more to do than verify.
func (u *Sysctls) Arm(g *carry.Guest) error {
	g.Defer(u.tree.close)
	if err := u.Prepare(); err != nil {
		return err
	}
	err := g.Inside(u.tree.open)
	if errors.Is(err, errSysctlsChange) { // the container runs; Save opens them again
		u.tree.close()
		return nil
	}
	u.tree.startWatch()
	return err
}

// Save implements [carry.Saver].
func (u *Sysctls) Save(g *carry.Guest) error {
	if err := g.Inside(u.tree.refresh); err != nil {
		return err
	}
	u.Values = u.tree.settings()
	for i, s := range u.Values {
		standard, known := u.defaults[s.asEth0()]
		u.Values[i].Custom = s.Value != standard && (known || path.Base(s.Name) == "stable_secret")
		if s.Name == mptcp && s.Value == "0\n" { // as containers start; a target without MPTCP has no such setting
			u.Values[i].Custom = false
		}
		if u.Values[i].Custom {
			g.Require(u, "the sysctl net/"+s.Name)
		}
	}
	return nil
}

// asEth0 returns the name of the same setting of eth0, if this is one of another device.
func (s setting) asEth0() string {
	family, rest, _ := strings.Cut(s.Name, "/")
	table, rest, _ := strings.Cut(rest, "/")
	of, name, ok := strings.Cut(rest, "/")
	if ok && !strings.Contains(name, "/") && (table == "conf" || table == "neigh") && of != "all" && of != "default" && of != "lo" && of != device {
		return path.Join(family, table, device, name)
	}
	return s.Name
}

// stage tells when to write a setting.
func (s setting) stage() carry.Stage {
	switch base := path.Base(s.Name); {
	case base == "mtu": // setting the link's resets it
		return carry.Mounted
	case base == "addr_gen_mode" && s.Value == "3\n": // random, as for a tun device: setting stable_secret resets it
		return carry.Mounted
	case s.Name == pingGroups, s.Name == "ipv6/bindv6only": // CRIU sets IPV6_V6ONLY, and never clears it
		return carry.Restored
	case (base == "retrans_time_ms" || base == "mcast_solicit") && strings.Contains(s.asEth0(), "/neigh/"+device+"/"):
		return carry.Released // package network uses them until then
	}
	return carry.Network
}

// Restore implements [carry.Restorer].
func (u *Sysctls) Restore(g *carry.Guest, stage carry.Stage) error {
	var todo []setting
	if stage == carry.Network {
		u.changed = slices.ContainsFunc(u.Values, u.differs)
	}
	if !u.changed {
		return nil
	}
	// Writing a value in conf can change others there, so then all of them are compared.
	spreads := slices.ContainsFunc(u.Values, func(s setting) bool { return s.stage() == stage && strings.Contains(s.Name, "/conf/") && u.differs(s) })
	for _, s := range u.Values {
		switch {
		case s.Name == pingGroups && stage == carry.Network && u.differs(s): // CRIU creates ping sockets as the container's root
			todo = append(todo, setting{Name: s.Name, Value: "0 2147483647"})
		case s.stage() == stage && s.Custom && path.Base(s.Name) == "stable_secret": // it sets addr_gen_mode
			todo = slices.Insert(todo, 0, s)
		case s.stage() == stage && (u.differs(s) || stage == carry.Released || spreads && strings.Contains(s.Name, "/conf/")):
			todo = append(todo, s)
		}
	}
	if len(todo) == 0 {
		return nil
	}
	return g.Inside(func() (err error) {
		for range 2 { // a value may be valid only after another one, as with a pair of limits
			err = nil
			todo = slices.DeleteFunc(todo, func(s setting) bool {
				failed := s.write()
				if s.Custom {
					err = errors.Join(err, failed)
				}
				return failed == nil
			})
		}
		return err
	})
}

func (u *Sysctls) differs(s setting) bool {
	standard, known := u.defaults[s.asEth0()]
	return s.Custom || known && s.Value != standard
}

func (s setting) write() error {
	if !fs.ValidPath(s.Name) || slices.Contains(skipped, path.Base(s.Name)) {
		return fmt.Errorf("invalid sysctl %q", s.Name)
	}
	if now, err := proc.ReadFile(sysctlDir + s.Name); err != nil && !errors.Is(err, unix.EIO) || now == s.Value {
		return err
	}
	return os.WriteFile(sysctlDir+s.Name, []byte(s.Value), 0)
}
