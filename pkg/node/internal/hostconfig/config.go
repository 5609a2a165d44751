// Package hostconfig says where and with what the container runtime of a host works.
package hostconfig

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Config tells the runtime where to work. The zero value of a field with a default stands for the default.
type Config struct {
	DataDir      string // default /vz
	RunDir       string // default /run/vzcluster; on a tmpfs, or nothing is moved live: it must not survive a boot, and memory passes through it
	CgroupParent string // default vzcluster; a path below the root of every hierarchy, without a leading slash
	CRIU         string // the criu binary; default: $VZCLUSTER_CRIU, else the one of make deps (/opt/vz/criu), else criu from PATH
	// CRIUPreload is ignored.
	//
	// Deprecated: no library is loaded into CRIU.
	CRIUPreload string

	Bridge         string   // default vzbr0; must exist when a container with a network starts
	Gateway        string   // default route of containers that name none; empty: none
	Nameservers    []string // of containers that name none
	NoAddressProbe bool     // do not ask the network whether a new address is in use

	Firewall network.FirewallMode // what the agent does about the host's own firewall

	Node     string            // this node's name, by which it owns disks on shared storage
	Storage  map[string]string // shared storage: paths by name
	Watchdog string            // device that the guard keeps from resetting the host; empty: none

	ResticDir string // has NAME.env for each restic repository; default DefaultResticDir
	// LXCFS names the files of /proc in which containers see their own share, if lxcfs is installed: cpuinfo, meminfo, stat.
	LXCFS []string

	Address  string            // host:port of the node-to-node server, for Info
	Capacity cluster.Resources // a part that is 0 is probed

	// ConsoleKeeper is the command that runs the console keeper with this runtime's ConsoleSocket and LogDir; default: this program with
	// console-keeper --socket SOCKET --log-dir DIR.
	ConsoleKeeper []string
	// LazyPages is the command that runs [lazypages.Keep] with the flags of [lazypages.Start]; default: this program with lazy-pages.
	LazyPages []string
	// MemoryAllocator is the command that runs [sharedmem.Allocate]; default: this program with memory-allocator.
	MemoryAllocator []string
	// MemoryOpener is the command that runs [memtrack.ServeOpener]; default: this program with memory-opener.
	MemoryOpener []string

	// Audit: every live migration from this host is audited if its target can. VZCLUSTER_AUDIT=1 sets it too.
	Audit bool

	Log *slog.Logger // default slog.Default()
}

// ownCRIU is where make deps and the packages put our build of CRIU.
const ownCRIU = "/opt/vz/criu/bin/criu"

// Resolved validates the configuration and fills in the defaults.
func (c Config) Resolved() (Config, error) {
	def := func(s *string, v string) {
		if *s == "" {
			*s = v
		}
	}
	def(&c.DataDir, "/vz")
	def(&c.RunDir, "/run/vzcluster")
	def(&c.CgroupParent, "vzcluster")
	def(&c.CRIU, os.Getenv("VZCLUSTER_CRIU"))
	if _, err := os.Stat(ownCRIU); err == nil {
		def(&c.CRIU, ownCRIU)
	}
	def(&c.CRIU, "criu")
	c.Audit = c.Audit || os.Getenv("VZCLUSTER_AUDIT") == "1"
	def(&c.Bridge, "vzbr0")
	if len(c.ConsoleKeeper) == 0 {
		c.ConsoleKeeper = []string{"/proc/self/exe", "console-keeper", "--socket", c.ConsoleSocket(), "--log-dir", c.LogDir()}
	}
	if len(c.LazyPages) == 0 {
		c.LazyPages = []string{"/proc/self/exe", "lazy-pages"}
	}
	if len(c.MemoryAllocator) == 0 {
		c.MemoryAllocator = []string{"/proc/self/exe", "memory-allocator"}
	}
	if len(c.MemoryOpener) == 0 {
		c.MemoryOpener = []string{"/proc/self/exe", "memory-opener"}
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	for _, d := range append([]string{c.DataDir, c.RunDir}, slices.Collect(maps.Values(c.Storage))...) {
		if !filepath.IsAbs(d) {
			return c, fmt.Errorf("%q is not an absolute path", d)
		}
	}
	if len(c.Storage) > 0 && c.Node == "" {
		return c, errors.New("a host with shared storage needs a name")
	}
	c.CgroupParent = strings.Trim(c.CgroupParent, "/")
	if c.CgroupParent == "" || c.CgroupParent != filepath.Clean(c.CgroupParent) || strings.HasPrefix(c.CgroupParent, "..") {
		return c, errors.New("the cgroup parent must be a path below the root of the hierarchies")
	}
	return c, c.Firewall.Validate()
}

// ConsoleSocket is where the console keeper listens.
func (c Config) ConsoleSocket() string { return filepath.Join(c.RunDir, "console.sock") }

// GuardDir is what agent and guard share.
func (c Config) GuardDir() string { return filepath.Join(c.RunDir, "guard") }

// StorageMarker is the file that records that this node has used a shared storage at its present path.
func (c Config) StorageMarker(name string) string {
	return filepath.Join(c.DataDir, "lib", "storage", fmt.Sprintf("%x", sha256.Sum256([]byte(filepath.Clean(c.Storage[name])))))
}

// LogDir holds the console logs.
func (c Config) LogDir() string { return filepath.Join(c.DataDir, "log") }

// DefaultResticDir is the default of [Config.ResticDir].
const DefaultResticDir = "/etc/vzcluster/restic"

// DumpsAhead tells whether a pre-copy from this host dumps sleeping processes before the freeze.
func DumpsAhead() bool { return os.Getenv("VZCLUSTER_DUMP_AHEAD") == "1" }

// Twins is this host's policy. A word that it does not know turns them off.
func Twins() cluster.TwinsPolicy {
	switch os.Getenv("VZCLUSTER_STANDBY") {
	case "", "auto":
		return cluster.TwinsAuto
	case "1":
		return cluster.TwinsAlways
	}
	return cluster.TwinsNever
}
