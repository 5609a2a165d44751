package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/enroll"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/member"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/container"
)

// flags are the agent's settings.
type flags struct {
	node      node.Config
	container container.Config
	gossip    member.Config
	verbose   bool
	points    bool
	enroll    enroll.Options
	shutdown  shutdownFlags
}

func (f *flags) register(fs *pflag.FlagSet) {
	host, _ := os.Hostname()
	fs.StringVar(&f.node.Name, "name", host, "this node's name in the cluster")
	fs.StringSliceVar(&f.node.Masters, "masters", nil, "addresses of the masters, or of any other nodes, which know them: host:port,...; --join is the same")
	fs.StringVar(&f.node.Listen, "listen", ":7710", "address of the service for masters and other nodes")
	fs.StringVar(&f.node.Advertise, "advertise", "", "host:port to advertise (default: from --listen)")
	fs.StringVar(&f.gossip.Listen, "gossip-listen", ":"+member.NodePort, "address of the gossip among masters and nodes, UDP and TCP")
	fs.StringVar(&f.gossip.Advertise, "gossip-advertise", "", "host:port to advertise for gossip (default: the host of --advertise, the port of --gossip-listen)")
	fs.StringSliceVar(&f.gossip.Allow, "gossip-allow", nil, "networks that members of the gossip may be in, as 10.0.0.0/8,... (default: any)")
	fs.StringVar(&f.node.DataDir, "data-dir", "/vz", "where containers, templates and logs are kept")
	fs.StringVar(&f.node.RunDir, "run-dir", "/run/vzcluster", "state that must not survive a boot; a tmpfs is mounted there if it is empty, since memory images pass through it")
	fs.StringVar(&f.container.Bridge, "bridge", "vzbr0", "bridge of containers outside created networks; none: there is no such bridge")
	fs.StringVar(&f.container.Gateway, "gateway", "", "default route of containers that name none")
	fs.BoolVar(&f.container.NoAddressProbe, "no-address-probe", false, "do not ask by ARP and NDP whether a container's new address is in use: for a LAN whose router answers for all")
	fs.StringVar((*string)(&f.container.Firewall), "firewall", "open", "beside a firewall that drops by default: open (add iptables rules for containers, and test), check (only test) or off")
	fs.StringSliceVar(&f.container.Nameservers, "nameserver", nil, "name servers of containers that name none")
	fs.StringVar(&f.container.CgroupParent, "cgroup-parent", "vzcluster", "parent of the containers' cgroups")
	fs.StringToStringVar(&f.container.Storage, "shared-storage", nil, "directories that other hosts reach too, such as NFS mounts: NAME=PATH,...")
	fs.StringVar(&f.container.Watchdog, "watchdog", "", "device, such as /dev/watchdog, that resets the host when the guard is dead or can't stop a container")
	fs.StringVar(&f.container.ResticDir, "restic-dir", container.DefaultResticDir, "directory with a file NAME.env for each restic repository that backups may go to")
	fs.StringSliceVar(&f.container.LXCFS, "lxcfs", []string{"cpuinfo", "meminfo", "stat"}, "files of /proc in which containers see their own share, if lxcfs is installed; --lxcfs= for none")
	fs.StringVar(&f.container.CRIU, "criu", "", "the criu binary (default: $VZCLUSTER_CRIU, else that of make deps, else criu from PATH)")
	fs.Uint64Var(&f.container.Capacity.CPUMilli, "capacity-cpu", 0, "thousandths of a CPU that containers may reserve (default: all)")
	fs.Uint64Var(&f.container.Capacity.MemoryBytes, "capacity-memory", 0, "bytes of memory that containers may reserve (default: probed)")
	fs.Uint64Var(&f.container.Capacity.DiskBytes, "capacity-disk", 0, "bytes of disk that containers may reserve (default: probed)")
	fs.BoolVar(&f.node.SharedHost, "shared-host", false, "other nodes run on this machine too (a lab): only what this node's containers use is its load")
	f.shutdown.register(fs)
	f.enroll.Flags(fs, "")
	fs.Lookup("identity-dir").Usage += " (default: lib/identity in --data-dir)"
	fs.BoolVarP(&f.verbose, "verbose", "v", false, "log more")
	fs.BoolVar(&f.points, "list-failpoints", false, "list the failpoints, where tests can make the agent crash, wait or fail, and exit")
	fs.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "join" { // as vzmaster calls it
			name = "masters"
		}
		return pflag.NormalizedName(name)
	})
}

func (f *flags) run(ctx context.Context) error {
	if f.points {
		return failpoint.List(os.Stdout, failpoint.Node)
	}
	level := slog.LevelInfo
	if f.verbose {
		level = slog.LevelDebug
	}
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})))
	if err := f.shutdown.apply(&f.node); err != nil {
		return err
	}
	ctx, hostShutdown, stop := watchShutdown(ctx)
	defer stop()
	f.node.HostShutdown, f.node.Watchdog = hostShutdown, f.container.Watchdog != ""
	rt, err := f.openRuntime()
	if err != nil {
		return err
	}
	go rt.KeepReserve(ctx)
	if f.node.Identity, err = f.identity(ctx); err != nil {
		return err
	}
	f.node.Runtime, f.node.Gossip = rt, &f.gossip
	f.node.Guard = rt.Guard()
	agent, err := node.New(f.node)
	if err != nil {
		return err
	}
	slog.Info("vznode", "version", cluster.Version, "name", f.node.Name)
	return agent.Run(ctx)
}

func (f *flags) runtimeConfig() container.Config {
	c := f.container
	c.DataDir, c.RunDir, c.Node = f.node.DataDir, f.node.RunDir, f.node.Name
	return c
}

// openRuntime locks the node's directories and opens the container runtime on them.
func (f *flags) openRuntime() (*container.Runtime, error) {
	cfg, err := f.runtimeConfig().Resolved()
	if err != nil {
		return nil, err
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("the container runtime needs root")
	}
	if err := lockDir(cfg.DataDir); err != nil {
		return nil, err
	}
	if err := container.MountRunDir(cfg.RunDir); err != nil {
		slog.Error("containers that don't fit there can't be moved live", "err", err)
	}
	if err := lockDir(cfg.RunDir); err != nil {
		return nil, err
	}
	return container.New(cfg)
}

// identity is this host's; at the first start it is fetched with the join token.
func (f *flags) identity(ctx context.Context) (*identity.Identity, error) {
	o := f.enroll
	o.Kind, o.Name, o.Masters = identity.Node, f.node.Name, f.node.Masters
	o.Dir = cmp.Or(o.Dir, filepath.Join(f.node.DataDir, "lib", "identity"))
	id, err := o.Open(ctx)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("this host is in no cluster yet (nothing in %s): create a join token with 'vzctl-cluster node token' and give it by --token-file", o.Dir)
	}
	return id, err
}
