package node

import (
	"context"

	"github.com/vzcluster/vzcluster/internal/health"
	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/secgroup"
)

// FullRuntime is a [Runtime] with every optional interface that the agent and the migration runners look for. A missing method would
// silently turn a feature off, so the real runtime asserts this interface. It grows with each release: do not implement it elsewhere.
type FullRuntime interface {
	Runtime
	Accountant
	BackgroundRunner
	BackupReader
	Checker
	DiskMeter
	ExitWatcher
	FormatFollower
	GatewayHost
	HostMeter
	Networker
	NetworkWatcher
	Pruner
	Replicator
	Reprober
	Reserver
	Shutdowner
	TaskRunner
	migrate.CacheDropper
	migrate.Carrier
	migrate.Demoter
	migrate.Identifier
	migrate.InodeKeeper
	migrate.Previewer
	migrate.StandbyEngine
	migrate.StartProver
	migrate.VolumeSource
	migrate.VolumeTarget
}

// optional has the optional interfaces of the runtime. Each is nil if the runtime lacks it.
type optional struct {
	accountant Accountant
	background BackgroundRunner
	backups    BackupReader
	checker    Checker
	diskMeter  DiskMeter
	exits      ExitWatcher
	follower   FormatFollower
	gateway    GatewayHost
	hostMeter  HostMeter
	networker  Networker
	netWatcher NetworkWatcher
	pruner     Pruner
	replicator Replicator
	reprober   Reprober
	reserver   Reserver
	shutdowner Shutdowner
	tasks      TaskRunner
	inventory  inventory.Keeper
	starts     inventory.StartChecker
	room       inventory.RoomKeeper
	consoles   inventory.ConsoleReader
	prober     health.Prober
	memory     inventory.MemoryKeeper
	filters    *secgroup.Filters
}

func optionalOf(rt Runtime) (o optional) {
	o.accountant, _ = rt.(Accountant)
	o.background, _ = rt.(BackgroundRunner)
	o.backups, _ = rt.(BackupReader)
	o.checker, _ = rt.(Checker)
	o.diskMeter, _ = rt.(DiskMeter)
	o.exits, _ = rt.(ExitWatcher)
	o.follower, _ = rt.(FormatFollower)
	o.gateway, _ = rt.(GatewayHost)
	o.hostMeter, _ = rt.(HostMeter)
	o.networker, _ = rt.(Networker)
	o.netWatcher, _ = rt.(NetworkWatcher)
	o.pruner, _ = rt.(Pruner)
	o.replicator, _ = rt.(Replicator)
	o.reprober, _ = rt.(Reprober)
	o.reserver, _ = rt.(Reserver)
	o.shutdowner, _ = rt.(Shutdowner)
	o.tasks, _ = rt.(TaskRunner)
	o.inventory, o.prober = inventory.Of(rt), health.Of(rt)
	o.filters = secgroup.Of(rt)
	o.room, _ = o.inventory.(inventory.RoomKeeper)
	o.memory, _ = o.inventory.(inventory.MemoryKeeper)
	o.starts, _ = o.inventory.(inventory.StartChecker)
	o.consoles, _ = o.inventory.(inventory.ConsoleReader)
	return o
}

// BackgroundRunner is a runtime with work of its own, which runs from the sweep until the agent ends.
type BackgroundRunner interface {
	Run(ctx context.Context) error
}

// ExitWatcher is a runtime that sends the CTID of each container whose init ends.
type ExitWatcher interface {
	Exits() <-chan string
}

// FormatFollower is a runtime that keeps the containers which it starts movable to the oldest agent of the cluster.
type FormatFollower interface {
	// SetAgentsFormat gives the lowest [cluster.Features.Format] of all nodes; 0: unknown.
	SetAgentsFormat(format int)
}

// HostMeter is a runtime that measures the host as a whole.
type HostMeter interface {
	HostUsage() (cluster.HostUsage, error)
}

// Reprober is a runtime that tells whether the host lacks something that a later probe may find.
type Reprober interface {
	Degraded(cluster.NodeInfo) bool
}

// Shutdowner is a runtime that can stop a container without recording a stop request.
type Shutdowner interface {
	Shutdown(ctx context.Context, ctid string) error
}
