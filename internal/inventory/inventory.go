// Package inventory is the part of a container runtime through which its agent learns what the node's disk says of its copies.
package inventory

import (
	"context"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Keeper knows the records of a node's copies.
type Keeper interface {
	// Records describes the copies that want asks for. It runs once a second.
	Records(want func(role cluster.CopyRole, ctid string) bool) ([]cluster.CopyRecord, error)
	// Rebuild writes the record of a root that has none.
	Rebuild(ctx context.Context, c cluster.Container) error
	// Halt kills the processes of a container whose root is missing.
	Halt(ctx context.Context, c cluster.Container) error
	// Survey lists the directories on a shared storage, and describes those of ctids. It may hang with that storage.
	Survey(ctx context.Context, storage string, ctids []string) ([]cluster.StorageDirectory, error)
}

// StartChecker is a [Keeper] that can tell whether a container would start, and changes nothing for that.
type StartChecker interface {
	CheckStart(ctx context.Context, c cluster.Container, part vzpb.CheckStartRequest_Part) error
}

// ConsoleReader is a [Keeper] that can continue a console's log.
type ConsoleReader interface {
	// ReadConsole returns at most limit bytes: those after a cursor, or without one the last.
	ReadConsole(ctid, after string, limit int64) (*vzpb.ConsoleLogResponse, error)
}

// RoomKeeper is a [Keeper] that knows what the containers have reserved of the node's disk.
type RoomKeeper interface {
	// Room is what has to stay free when about want bytes are written. With 0 it takes no time to measure.
	Room(ctx context.Context, want uint64) (fstree.Room, error)
	// Usable is [cluster.HostNow.DiskUsable], or 0.
	Usable() (uint64, error)
}

// MemoryKeeper is a [Keeper] that has the kernel protect the containers' memory.
type MemoryKeeper interface {
	// Protect is told all running containers, once a second.
	Protect(all []Guarantee) error
}

// Guarantee is how much memory one run of a container is guaranteed.
type Guarantee struct {
	CTID         string
	Pid          int
	Bytes, Limit uint64 // a limit of 0 is none
}

// Provider gives the runtime that embeds it a [Keeper], and adds nothing to its exported methods.
type Provider struct{ k Keeper }

// Provide returns the provider of k.
func Provide(k Keeper) Provider { return Provider{k} }

func (p Provider) keeper() Keeper { return p.k }

// Of returns a runtime's keeper, or nil.
func Of(runtime any) Keeper {
	if p, ok := runtime.(interface{ keeper() Keeper }); ok {
		return p.keeper()
	}
	return nil
}
