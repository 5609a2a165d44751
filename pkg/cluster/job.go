package cluster

import (
	"strconv"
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
}

// MaxBatch is how many containers one [Batch] may create.
const MaxBatch = 10000

// Batch is the record of a job that creates many containers from one spec.
type Batch struct {
	ID    string `json:"id"`
	Name  string `json:"name"`
	On    string `json:"on,omitempty"`
	Spec  Spec   `json:"spec"`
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
}

// Member is the name of the i-th container, counted from 1.
func (b Batch) Member(i int) string { return b.Name + "-" + strconv.Itoa(i) }
