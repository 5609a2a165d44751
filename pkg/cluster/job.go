package cluster

import (
	"time"
)

// JobState is where a job stands.
type JobState string

// The states of a job.
const (
	JobQueued    JobState = "queued"
	JobRunning   JobState = "running"
	JobDone      JobState = "done"
	JobFailed    JobState = "failed"
	JobCancelled JobState = "cancelled"
)

// Open reports whether the job has not ended yet.
func (s JobState) Open() bool { return s == JobQueued || s == JobRunning }

// Job is a uniform view of long-running work. It is derived from the record of a migration, batch or plan, and is not stored.
type Job struct {
	ID      string    `json:"id"` // KIND/NUMBER
	State   JobState  `json:"state"`
	Summary string    `json:"summary"`
	Done    int       `json:"done"` // containers handled successfully
	Total   int       `json:"total"`
	Reason  string    `json:"reason,omitempty"` // why it waits, failed or was cancelled
	Created time.Time `json:"created"`

	Diagnostic Diagnostic `json:"diagnostic,omitzero"` // of Reason
}
