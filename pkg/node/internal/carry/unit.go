// Package carry migrates the state that CRIU drops, and finds the state that cannot be migrated.
//
// Each kind of state is a [Unit]. This package runs the units and gives them a view of the container, the [Guest]; the units
// themselves are in its subpackages. The steps of a migration, in order:
//
//	source, running:  Count, Detect, Busy, Warn, Arm
//	source, frozen:   Busy, and Detect after a change (thaw and retry while they report anything), Frozen, Seized, then beside CRIU: Save, Inventory; Dumped
//	target:           Prepare (before the freeze), Restore at each Stage, Inventory (compared before the vote)
package carry

import (
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
)

// Unit is a pointer to a struct that handles one kind of state in one migration. It implements any of the interfaces below.
// Its exported fields travel to the target, encoded with gob, if it is a [Restorer]. The target runs only the units that the
// source has, so an incompatible change of the fields needs a new name.
type Unit interface{ Name() string }

// Counter counts what the other steps will take time for, with little time and memory for each object. It returns the first error of
// [census.Counts.Add]. It may run beside them, on another [Guest], and changes nothing.
type Counter interface {
	Count(*Guest, *census.Counts) error
}

// Detector reports state that cannot be migrated. The container runs, but see [Source.DetectAgain].
type Detector interface {
	Detect(*Guest) ([]cluster.Blocker, error)
}

// Waiter reports conditions that must pass before the dump. It is also called during the downtime, and must be quick.
type Waiter interface {
	Busy(*Guest) ([]cluster.Blocker, error)
}

// Warner says what a migration may harm, although nothing is known against it; or "". The container runs.
type Warner interface {
	Warn(*Guest) (string, error)
}

// Armer does work ahead of the freeze on the source.
type Armer interface{ Arm(*Guest) error }

// Freezer has the frozen container to itself before CRIU attaches. The container must be able to run on afterwards.
type Freezer interface{ Frozen(*Guest) error }

// Aborter undoes [Freezer] before the container is thawed. It is not called if the agent was restarted meanwhile.
type Aborter interface{ Abort(*Guest) error }

// Examiner reads the container while CRIU holds all its threads, waits, and has not touched them yet.
type Examiner interface{ Seized(*Guest) error }

// Saver reads state into the unit, and changes nothing. It runs beside the dump; see also [Guest.Require].
type Saver interface{ Save(*Guest) error }

// Editor inspects or edits CRIU's complete images while CRIU waits.
type Editor interface {
	Dumped(g *Guest, images string) error
}

// Preparer does work ahead of the freeze on the target, before the unit has its fields.
type Preparer interface{ Prepare() error }

// Restorer is called at every stage of the restore. An error before [Released] aborts the migration.
type Restorer interface{ Restore(*Guest, Stage) error }

// Lister describes state in lines that are independent of the host. A line that the target lacks aborts the migration.
type Lister interface {
	Inventory(*Guest) ([]string, error)
}

// Stage is a point in a restore.
type Stage int

// The stages, in order.
const (
	// Network: init is alone in its new namespaces, and its device exists, down and without addresses. CRIU mounts meanwhile.
	Network Stage = iota
	// Mounted: the mounts exist. CRIU waits, and has not forked the other processes.
	Mounted
	// Restored: all tasks and descriptors exist. CRIU waits. The tasks are untraced, still root, and without seccomp filters.
	Restored
	// Held: all file content is in place. CRIU may be tracing the tasks.
	Held
	// Finished: every thread is as it will run, and CRIU traces it. Only an audited migration waits for this stage.
	Finished
	// Released: the migration is committed and the tasks run.
	Released
)

// RestartRemedy ends the remedy of a blocker that only concerns live migration.
const RestartRemedy = "migrate with --mode restart"

// NeedsCRIU is the remedy for state that only our build of CRIU carries.
const NeedsCRIU = "install this release's vzcluster-criu and agent on both nodes, or " + RestartRemedy

// CRIUFeature is how an agent names a feature of its CRIU to another, beside the names of its units.
func CRIUFeature(name string) string { return "criu:" + name }

// Names lists the names of units.
func Names(units []Unit) []string {
	names := make([]string, len(units))
	for i, u := range units {
		names[i] = u.Name()
	}
	return names
}
