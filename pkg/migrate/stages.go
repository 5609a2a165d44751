package migrate

import (
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// The timed stages. Those from freeze to release are what the container's clients wait for.
const (
	StagePrepare = "prepare"      // both
	StageCopy    = "copy"         // source: all running rounds
	StageArm     = "arm"          // both: everything that can be started before the freeze
	StageFill    = "fill"         // target: memory that has come is put in place
	StageFreeze  = "freeze"       // source
	StageHalt    = "stop"         // source, instead of freeze and dump if the processes don't move
	StageDump    = "dump"         // source, beside final-rootfs
	StageFinal   = "final-rootfs" // source, beside dump
	StageShip    = "ship"         // source: images and manifest
	StageVerify  = "verify"       // target: digests compared
	StageRestore = "restore"      // target
	StageSync    = "sync"         // target, beside restore: the last round is durable
	StageCommit  = "commit"       // target: from its vote until it read the verdict and holds a valid lease
	StageRelease = "release"      // target: journal, network, tasks run, address announced
	StageFetch   = "fetch"        // target, after a post-copy: the container runs, and the rest of its memory comes
	StageThaw    = "thaw"         // source, after an abort
	StageDestroy = "destroy"      // source, after Done
)

// Those of twins, before the last freeze.
const (
	stageEarly = "early-dump" // source: the container stands still for a dump that is not the last
	stageTwins = "twins"      // target: they are made
)

// KnownStage tells whether stage is one of these.
func KnownStage(stage string) bool {
	switch stage {
	case StagePrepare, StageCopy, StageArm, StageFill, StageFreeze, StageHalt, StageDump, StageFinal, StageShip, StageVerify, StageRestore, StageSync, StageCommit, StageRelease,
		StageFetch, StageThaw, StageDestroy, stageEarly, stageTwins:
		return true
	}
	return false
}

// stopwatch records stages. Wall clock for the start, so that the two sides' stages can be laid beside each other.
type stopwatch struct {
	mu     sync.Mutex
	list   []cluster.StageTime
	rounds []cluster.CopyRound
}

// begin starts a stage; the returned function ends it, once. It ends before the step that it leads to is shown, or that one's report would tell of
// a stage less.
func (w *stopwatch) begin(stage string) (end func()) {
	start := time.Now()
	return sync.OnceFunc(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.list = append(w.list, cluster.StageTime{Stage: stage, Start: start, Duration: time.Since(start)})
	})
}

// merge replaces the stages that have begun since start by one that ends now.
func (w *stopwatch) merge(stage string, start time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.list = slices.DeleteFunc(w.list, func(s cluster.StageTime) bool { return !s.Start.Before(start) })
	w.list = append(w.list, cluster.StageTime{Stage: stage, Start: start, Duration: time.Since(start)})
}

func (w *stopwatch) times() []cluster.StageTime {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.list)
}

// maxRecordedRounds bounds the rounds in a migration's record: a connection that keeps breaking makes ever more.
const maxRecordedRounds = 64

// round records a pre-copy round that has just ended.
func (w *stopwatch) round(kind string, bytes uint64, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.rounds) < maxRecordedRounds {
		w.rounds = append(w.rounds, cluster.CopyRound{Kind: kind, Start: time.Now().Add(-took).UTC(), Duration: took, Bytes: bytes})
	}
}

// withRounds returns stats with the rounds so far.
func (w *stopwatch) withRounds(stats cluster.MigrationStats) cluster.MigrationStats {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.rounds) > 0 {
		stats.PreCopy = &cluster.PreCopy{Rounds: slices.Clone(w.rounds)}
	}
	return stats
}
