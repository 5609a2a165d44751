package cluster

import "time"

// Event is one change in the cluster.
type Event struct {
	Index  uint64    `json:"index"` // store revision; events of one transaction share it
	Time   time.Time `json:"time"`
	Who    string    `json:"who"`    // the caller, or "cluster"
	Object string    `json:"object"` // KIND/ID
	What   string    `json:"what"`
	Why    string    `json:"why,omitempty"`
	// Request completes "Who asked to", if the event is a request.
	Request string `json:"request,omitempty"`
}

// MaxAuditRecords is how many records of the audit log one answer has at most.
const MaxAuditRecords = 10000
