package criu

import (
	"slices"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Features that callers of this package ask for.
const (
	FeatureHold            = "hold"             // see [Config].Hold
	FeatureInheritedMemory = "inherited-memory" // see [Config].Inherit
	FeatureReadySegments   = "ready-segments"   // see [SegmentSocket]
	FeaturePrepared        = "prepared"         // see [PreparedSocket]
	FeaturePreparedMounts  = "prepared-mounts"  // mount namespaces come by that socket too
)

// PreparedSocket is the name of a socket among the images, at which a CRIU that restores asks for namespaces and tmpfs mounts to adopt.
const PreparedSocket = "prepared.socket"

// SegmentSocket is the name of a socket among the images, at which a CRIU that restores asks for shared segments: see package sharedmem.
const SegmentSocket = "shared-memory.socket"

// The fields that the patches add to criu_opts in images/rpc.proto. The generated type lacks them.
const (
	optHoldFD protowire.Number = 1000 + iota
	optWaitToSeize
	optShownDir
	optInherit
	optSegments
	optJoinTime
	optShareFilter
)

// Notifications of the patches. They get no answer.
const (
	toldPrefix   = "vz-"
	toldWillHold = "vz-will-hold"
	toldFinished = "vz-finished"
	toldWillWait = "vz-will-wait"
)

func (w *Worker) has(feature string) bool { return slices.Contains(w.features, feature) }

// withOwnOptions returns a copy of opts with the options of those features that this CRIU has.
func (w *Worker) withOwnOptions(t rpc.CriuReqType, opts *rpc.CriuOpts) *rpc.CriuOpts {
	opts = proto.CloneOf(opts)
	b := opts.ProtoReflect().GetUnknown()
	number := func(field protowire.Number, v uint64) {
		b = protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), v)
	}
	text := func(field protowire.Number, v string) {
		b = protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), v)
	}
	if w.word != nil {
		number(optHoldFD, uint64(w.wordFD))
	}
	if w.pages != nil && w.has("wait-to-seize") {
		number(optWaitToSeize, 1)
	}
	if w.shows {
		text(optShownDir, w.shownDir())
	}
	if w.cfg.Inherit != "" && w.has(FeatureInheritedMemory) {
		text(optInherit, w.cfg.Inherit)
	}
	if t == rpc.CriuReqType_RESTORE && w.has(FeatureReadySegments) {
		text(optSegments, SegmentSocket)
	}
	if w.pages != nil && w.cfg.Inside > 0 && w.has("join-time") {
		number(optJoinTime, 1)
	}
	if w.cfg.ShareFilter && w.has("shared-filter") {
		number(optShareFilter, 1)
	}
	opts.ProtoReflect().SetUnknown(b)
	return opts
}

// note takes a notification of the patches, and tells whether resp is one. By these the worker says what it will do: its program may have been replaced
// since its features were listed.
func (w *Worker) note(resp *rpc.CriuResp) bool {
	what := resp.GetNotify().GetScript()
	switch what {
	case toldWillHold:
		w.holds.Store(true)
	case toldWillWait:
		w.waits = true
	case toldFinished:
		close(w.finished)
	}
	return strings.HasPrefix(what, toldPrefix)
}
