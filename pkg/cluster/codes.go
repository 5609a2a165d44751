package cluster

import (
	_ "embed"
	"strings"
	"sync"
)

// Codes of errors, warnings and stored reasons. [Codes] describes them.
const (
	CodeInvalid          = "invalid"
	CodeSyntax           = "syntax"
	CodeUnknownObject    = "unknown-object"
	CodeExists           = "exists"
	CodeRefused          = "refused"
	CodeRefusedForNow    = "refused-for-now"
	CodeDenied           = "denied"
	CodeNotGranted       = "not-granted"
	CodeUnavailable      = "unavailable"
	CodeUnknownOutcome   = "unknown-outcome"
	CodePartial          = "partial"
	CodeFailed           = "failed"
	CodeCancelled        = "cancelled"
	CodeTaskInDoubt      = "task-in-doubt"
	CodeWaiting          = "waiting"
	CodeNotLeader        = "not-leader"
	CodeRevoked          = "revoked"
	CodeInUse            = "in-use"
	CodeNoRoom           = "no-room"
	CodeCPUMismatch      = "cpu-mismatch"
	CodeProtected        = "protected"
	CodeLocked           = "locked"
	CodeMustStop         = "must-stop"
	CodeSuspended        = "suspended"
	CodeHasKeptCopy      = "has-kept-copy"
	CodeNodeDrained      = "node-drained"
	CodeInitFailed       = "init-failed"
	CodeStartRefused     = "start-refused"
	CodeChangeFailed     = "change-failed"
	CodeBlocked          = "blocked"
	CodeGatewayUnknown   = "gateway-unknown"
	CodeContainerDown    = "container-down"
	CodeCleanupFailed    = "cleanup-failed"
	CodeNodeOffline      = "node-offline"
	CodeFixedGateway     = "fixed-gateway"
	CodeNoFixedGateway   = "no-fixed-gateway"
	CodePaused           = "paused"
	CodeDeadline         = "deadline"
	CodeSuperseded       = "superseded"
	CodeMoveFailed       = "move-failed"
	CodeMoved            = "moved"
	CodeSideMove         = "side-move"
	CodeSpareLost        = "spare-lost"
	CodeNoGain           = "no-gain"
	CodeNotRehearsed     = "not-rehearsed"
	CodeGatewayStuck     = "gateway-stuck"
	CodeUnhealthy        = "unhealthy"
	CodeCommandFailed    = "command-failed"
	CodeExited           = "exited"
	CodeCrashed          = "crashed"
	CodeNotRestarted     = "not-restarted"
	CodeHostBooted       = "host-booted"
	CodeFenced           = "fenced"
	CodeMemoryLost       = "memory-lost"
	CodeTakenOver        = "taken-over"
	CodeKilled           = "killed"
	CodeGuestLimited     = "guest-limited"
	CodeLeftOut          = "left-out"
	CodeOlderData        = "older-data"
	CodeOtherCopy        = "other-copy"
	CodeOtherHostPath    = "other-host-path"
	CodeUnconfirmed      = "unconfirmed"
	CodeRuleBroken       = "rule-broken"
	CodeQuorumRisk       = "quorum-risk"
	CodeConnectionsBreak = "connections-break"
	CodeNoFailover       = "no-failover"
	CodeLongPause        = "long-pause"
	CodeIdentityChanges  = "identity-changes"
	CodeOneWay           = "one-way"
	CodeLimited          = "limited"
	CodeNotFound         = "not-found"
	CodeCopyMissing      = "copy-missing"
	CodeNotCreated       = "not-created"
	CodeHostPathMissing  = "host-path-missing"
	CodePruneFailed      = "prune-failed"
	CodeBackupSpared     = "backup-spared"
	CodeUnchecked        = "unchecked"
)

// CodeInfo describes a code.
type CodeInfo struct {
	Group   string // where it first of all appears: "errors", "warnings", "findings" or "blockers"
	Code    string
	Meaning string
	Action  Action // its object has only a kind
}

// codeTable has a line "[GROUP]" before each group's lines "CODE | MEANING" or "CODE | MEANING | OPERATION <KIND> --FIELD VALUE".
//
//go:embed codes.txt
var codeTable string

// Codes is the table of all codes. A released code keeps its meaning; later releases add codes, also in place of a general one.
func Codes() (all []CodeInfo) {
	group := ""
	for line := range strings.Lines(codeTable) {
		code, rest, isRow := strings.Cut(strings.TrimSpace(line), " | ")
		if !isRow {
			group = strings.Trim(code, "[]")
			continue
		}
		meaning, command, _ := strings.Cut(rest, " | ")
		a := Ref{}.Do(command)
		a.Operation, a.Object.Kind, _ = strings.Cut(strings.TrimSuffix(a.Operation, ">"), " <")
		all = append(all, CodeInfo{group, code, meaning, a})
	}
	return all
}

var suggestions = sync.OnceValue(func() map[string]Action {
	byCode := map[string]Action{}
	for _, c := range Codes() {
		if c.Action.Operation != "" {
			byCode[c.Code] = c.Action
		}
	}
	return byCode
})

// ValuePermanent is the value of a [CodeNoRoom] whose cause is the nodes' labels, storage or platform.
const ValuePermanent = "permanent"
