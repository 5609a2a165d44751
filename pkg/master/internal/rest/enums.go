package rest

import (
	"reflect"
	"slices"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// enum is the values of a string type.
type enum struct {
	of     reflect.Type
	values []string
}

func enumOf[T ~string](values ...T) enum {
	e := enum{of: reflect.TypeFor[T]()}
	for _, v := range values {
		e.values = append(e.values, string(v))
	}
	return e
}

// enums are the string types with a closed set of values.
var enums = []enum{
	enumOf(audit.Begin, audit.End, audit.Denied, audit.Omitted, audit.Recovered),
	enumOf(foreign.Proxmox, foreign.LXC, foreign.Incus, importer.OpenVZ),
	enumOf(cluster.TokenAPI, cluster.TokenLogin, cluster.TokenSession),
	enumOf(cluster.WantStopped, cluster.WantRunning),
	enumOf(cluster.SparedFiles, cluster.SparedUnread, cluster.SparedLater, cluster.SparedSchedule),
	enumOf(cluster.ContainerCreating, cluster.ContainerStopped, cluster.ContainerRunning, cluster.ContainerDestroying, cluster.ContainerFailed),
	enumOf(cluster.CopyCreating, cluster.CopyStopped, cluster.CopyRunning, cluster.CopyFrozen, cluster.CopyStaged, cluster.CopyRetired,
		cluster.CopyFailed, cluster.CopyDeclined, cluster.CopyUnknown),
	enumOf(cluster.LayoutDir, cluster.LayoutImage),
	enumOf(cluster.TwinsNever, cluster.TwinsAuto, cluster.TwinsAlways),
	enumOf(cluster.StuckByRoom, cluster.StuckByRules, cluster.StuckByCPU, cluster.StuckByKernel, cluster.StuckByBlockers, cluster.StuckByNodes,
		cluster.StuckByReplica, cluster.StuckByFailover),
	enumOf(cluster.Problem, cluster.Note),
	enumOf(cluster.GossipAlive, cluster.GossipSuspect, cluster.GossipAbsent),
	enumOf(cluster.JobPlanned, cluster.JobQueued, cluster.JobRunning, cluster.JobDone, cluster.JobFailed, cluster.JobCancelled),
	enumOf(cluster.NodeDraining, cluster.NodeDrained, cluster.NodeIncomplete, cluster.NodeRestoring),
	enumOf(cluster.FallbackRefuse, cluster.FallbackLeave, cluster.FallbackRestart, cluster.FallbackStop),
	enumOf(cluster.RestartNo, cluster.RestartOnFailure, cluster.RestartAlways),
	enumOf(cluster.Evacuation, cluster.Restoration, cluster.Rehearsal),
	enumOf(cluster.MoveBlocked, cluster.MovePending, cluster.MoveRunning, cluster.MoveDone, cluster.MoveFellBack, cluster.MoveFailed,
		cluster.MoveLeft, cluster.MoveGone, cluster.MoveRehearsed, cluster.MoveSkipped),
	enumOf(cluster.PhasePending, cluster.PhasePrepare, cluster.PhaseCopy, cluster.PhaseSwitch, cluster.PhaseCommitted, cluster.PhaseDone,
		cluster.PhaseAborting, cluster.PhaseFailed),
	enumOf(cluster.HealthRequested, cluster.HealthPending, cluster.HealthPassed, cluster.HealthFailed, cluster.HealthFailedBefore, cluster.HealthUnknown),
	enumOf(cluster.SourceNone, cluster.SourcePrepared, cluster.SourceCopied, cluster.SourceShipped, cluster.SourceThawed, cluster.SourceDestroyed),
	enumOf(cluster.TargetNone, cluster.TargetPrepared, cluster.TargetHeld, cluster.TargetRunning, cluster.TargetDiscarded),
	enumOf(cluster.DriverBridged, cluster.DriverRouted, cluster.DriverVXLAN),
	enumOf(cluster.NodeOnline, cluster.NodeUnknown, cluster.NodeOffline),
	enumOf(append(cluster.Topics(), cluster.TopicTest)...),
	enumOf(cluster.RebalanceOff, cluster.RebalanceAdvise, cluster.RebalanceAuto),
	enumOf(cluster.PlanAdvised, cluster.PlanRunning, cluster.PlanDone, cluster.PlanStopped),
	enumOf(cluster.StepWaiting, cluster.StepMoving, cluster.StepDone, cluster.StepFailed, cluster.StepSkipped),
	enumOf(cluster.RuleKinds()...),
	enumOf(cluster.ReplicaUnplaced, cluster.ReplicaNodeRemoved, cluster.ReplicaNodeSilent, cluster.ReplicaOldAgent, cluster.ReplicaDiskFull,
		cluster.ReplicaFailing, cluster.ReplicaFilling),
	enumOf(cluster.RollingPending, cluster.RollingEvacuating, cluster.RollingReady, cluster.RollingExecuting, cluster.RollingChecking,
		cluster.RollingRestoring, cluster.RollingDone),
	enumOf(cluster.TaskBackup, cluster.TaskImport, cluster.TaskSnapshot, cluster.TaskRestoreSnapshot, cluster.TaskSuspend,
		cluster.TaskDeleteVolume, cluster.TaskMoveVolume),
	enumOf(cluster.Roles()...),
	enumOf(cluster.HeldAsContainer, cluster.HeldAsReplica, cluster.HeldAsKept, cluster.HeldWithoutRoot, cluster.HeldInPart, cluster.HeldArriving),
}

// valuesOf returns nil for a type that is not in [enums].
func valuesOf(t reflect.Type) []string {
	if i := slices.IndexFunc(enums, func(e enum) bool { return e.of == t }); i >= 0 {
		return enums[i].values
	}
	return nil
}

// sets are the closed sets of plain strings, by their names in the reference.
var sets = map[string][]string{
	"cgroup":         {"v1", "hybrid", "v2"},
	"fallback":       valuesOf(reflect.TypeFor[cluster.Fallback]()),
	"host":           {string(identity.Master), string(identity.Node)},
	"layout":         valuesOf(reflect.TypeFor[cluster.Layout]()),
	"leaving":        {cluster.LeavingAgent, cluster.LeavingHost},
	"mode":           cluster.Modes,
	"node-state":     valuesOf(reflect.TypeFor[cluster.NodeState]()),
	"problem":        problemCodes(),
	"protocol":       {"tcp", "udp"},
	"quota":          {"project", "qgroup"},
	"restore-mode":   {cluster.RestoreToOrigin, cluster.RestoreRebalance, cluster.RestoreSkip},
	"role":           valuesOf(reflect.TypeFor[cluster.Role]()),
	"rolling-action": {"begin", "end", "resume", "cancel"},
	"round":          {"files", "memory"},
	"rule":           valuesOf(reflect.TypeFor[cluster.RuleKind]()),
	"smtp-tls":       {"starttls", "tls", "none"},
	"source":         {cluster.FromStorage, cluster.FromReplica, cluster.FromBackup},
	"copy-kind":      {cluster.FromOwner, cluster.FromStorage, cluster.FromReplica, cluster.FromRetained, cluster.FromKept, cluster.FromSource, cluster.FromFound, cluster.FromVolume, cluster.FromBackup},
	"status":         slices.Concat(valuesOf(reflect.TypeFor[cluster.ContainerState]()), []string{string(cluster.ContainerUnknown)}),
	"topic":          enumOf(cluster.Topics()...).values,
	"way":            slices.DeleteFunc(slices.Clone(cluster.Modes), func(mode string) bool { return mode == cluster.ModeAuto }),
	"yes-no":         {"yes", "no"},
}

func problemCodes() []string {
	names := []string{"INTERNAL", "PARTIAL", "TOO_LARGE"}
	for _, p := range problems {
		names = append(names, p.name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
