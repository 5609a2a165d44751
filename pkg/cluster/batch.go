package cluster

import (
	"cmp"
	"strconv"
	"time"
)

// MaxBatch is how many containers one [Batch] may create.
const MaxBatch = 10000

// Batch is the record of a job for many containers. It creates them from one spec, or, with an action, gives each an order.
type Batch struct {
	ID    string `json:"id"`
	Name  string `json:"name"`
	On    string `json:"on,omitempty"`
	Spec  Spec   `json:"spec,omitzero"`
	Count int    `json:"count"`
	Start bool   `json:"start,omitempty"`

	State   JobState  `json:"state"`
	Placed  int       `json:"placed"`            // members 1 to Placed have got a record
	Pending []string  `json:"pending,omitempty"` // CTIDs that their nodes are still creating or starting
	Ready   int       `json:"ready"`
	Error   string    `json:"error,omitempty"`  // of the first member that failed
	Reason  string    `json:"reason,omitempty"` // why no more members are placed
	Created time.Time `json:"created"`
	Changed time.Time `json:"changed"`

	Diagnostic Diagnostic `json:"diagnostic,omitzero"` // of Reason
	BatchOrders
}

// Member is the name of the i-th container, counted from 1.
func (b Batch) Member(i int) string { return b.Name + "-" + strconv.Itoa(i) }

// MaxBatchItems is to how many containers one [Batch] may give orders.
const MaxBatchItems = 1000

// The actions of a [Batch].
const (
	BatchStart    = "start"
	BatchStop     = "stop"
	BatchRestart  = "restart"
	BatchMigrate  = "migrate"
	BatchRehearse = "rehearse"
	BatchBackup   = "backup"
	BatchRecover  = "recover"
)

// BatchOrders is what a [Batch] with an action has. Since [Format6].
type BatchOrders struct {
	Action   string      `json:"action,omitempty"`
	Key      string      `json:"key,omitempty"`      // of its operation
	Request  string      `json:"request,omitempty"`  // of each order but for its name and key, in protobuf's JSON
	Sequence uint64      `json:"sequence,omitempty"` // higher for a later command; the clocks of two leaders may differ
	AtOnce   bool        `json:"at_once,omitempty"`
	User     string      `json:"user,omitempty"` // on whose behalf the orders are given, with at most this role
	Role     Role        `json:"role,omitempty"`
	LostBoot string      `json:"lost_boot,omitempty"` // of a recovery: the last boot of the host [Batch.On], which is said to be off
	Items    []BatchItem `json:"items,omitempty"`
	Warnings []string    `json:"warnings,omitempty"`

	WarningDiagnostics []Diagnostic `json:"warning_diagnostics,omitempty"`
}

// BatchItem is one container's part of a [Batch].
type BatchItem struct {
	CTID     string    `json:"ctid"` // empty: none has that name
	Name     string    `json:"name,omitempty"`
	Created  time.Time `json:"created,omitzero"` // the container's: a later one with its CTID is not meant
	Suffix   string    `json:"suffix,omitempty"` // see [Batch.KeyOf]
	Stage    int       `json:"stage,omitempty"`  // it begins when all of lower stages have ended
	State    JobState  `json:"state"`
	Accepted bool      `json:"accepted,omitempty"` // its order is known to be stored

	Node      string        `json:"node,omitempty"` // where its order takes it
	Migration string        `json:"migration,omitempty"`
	Recovery  *RecoveryStep `json:"recovery,omitempty"`
	Warning   string        `json:"warning,omitempty"`

	Code       string     `json:"code,omitempty"` // of its error, as the command line has them
	Error      string     `json:"error,omitempty"`
	Diagnostic Diagnostic `json:"diagnostic,omitzero"` // of Error, or of the first part of Warning
}

// KeyOf is the operation key of an item's order.
func (b Batch) KeyOf(it BatchItem) string { return b.Key + "." + cmp.Or(it.Suffix, it.CTID) }
