//go:build failpoints

package failpoint

import "github.com/vzcluster/vzcluster/pkg/cluster"

// Journal is the step that makes a record of a migration's journal durable.
func Journal(role, step string) Step { return Step(role + ".journal." + step) }

// Order is the step that carries out an order about a container.
func Order(what string) Step { return Step("agent." + what) }

// Phase is the leader's transaction that moves a migration to a phase, or, from it to the same, notes what its sides report.
func Phase(from, to cluster.Phase) Step {
	if from == to {
		return LeaderNote
	}
	return Step("leader." + string(to))
}

// steps are those of each program, as a migration takes them.
var steps = map[string][]Step{
	Node: {
		AgentTerm, Order("create"), Order("attach"), Order("apply"), Order("start"), Order("stop"), Order("destroy"), Order("discard"),
		Order("promote"), Order("keep"), Order("drop-replica"), Order("drop-kept"), Order("rebuild"),

		Journal("source", "begin"), SourceRound, SourceArm, Journal("source", "freezing"), SourceFreeze, SourceHalt, SourceDump, SourceFinal, SourceShip, SourceBlock,
		Journal("source", "shipped"), SourceForward, SourceDestroy, Journal("source", "destroyed"), SourceThaw, Journal("source", "thawed"),

		Journal("target", "begin"), TargetReserve, TargetArm, TargetRestore, TargetSync, Journal("target", "staged"),
		Journal("target", "releasing"), TargetRelease, Journal("target", "running"), TargetDiscard, Journal("target", "discarded"),
		AgentForget,

		HostRecord, HostClaim, HostWatch, HostFence, HostFreeze, HostUnplug, HostThaw, HostLive, HostPlug, HostRun, HostAnnounce, HostAdopt, HostKill, HostRetire, HostFill,
		"host.load-rules",                    // of security groups
		"host.ahead-mend", "host.ahead-dump", // of package ahead
		"host.twins-resume", "host.twins-fit", "host.twins-make", "host.twins-compare", "host.twins-update", // of a stand-by restore
		HostCapture, HostArchive, HostResume,
		ReplicaSend, ReplicaShip, ReplicaApply, ReplicaSync, ReplicaCommit, ReplicaRollback,
	},
	Master: {
		LeaderCreate, LeaderCall, LeaderFailover,
		LeaderNote, Phase("", cluster.PhasePrepare), Phase("", cluster.PhaseCopy), Phase("", cluster.PhaseSwitch), Phase("", cluster.PhaseCommitted),
		Phase("", cluster.PhaseDone), Phase("", cluster.PhaseAborting), Phase("", cluster.PhaseFailed),
	},
}
