package cluster

import (
	"time"
)

// FromBackup is the third source of a [RecoveryStep], beside [FromStorage] and [FromReplica].
const FromBackup = "backup"

// RecoveryPlan says how the containers of a lost node come back. It is not stored, and reserves nothing.
type RecoveryPlan struct {
	Node     string         `json:"node"`
	Steps    []RecoveryStep `json:"steps"` // in the order in which they were placed
	Warnings []string       `json:"warnings,omitempty"`
	// Reports: the node works, and the steps are for the containers whose files it lacks.
	Reports bool `json:"reports,omitempty"`

	WarningDiagnostics []Diagnostic `json:"warning_diagnostics,omitempty"`
}

// RecoveryStep is one container's part of a [RecoveryPlan].
type RecoveryStep struct {
	FailoverPlan
	Name    string    `json:"name,omitempty"`
	Backup  BackupRef `json:"backup,omitzero"`
	Problem string    `json:"problem,omitempty"` // why it does not come back

	Diagnostic Diagnostic `json:"diagnostic,omitzero"` // of Problem
}

// LostHome is where a container was before its recovery from a backup. It returns there if that fails.
type LostHome struct {
	Node  string         `json:"node"`
	State ContainerState `json:"state"`
	Adopt bool           `json:"adopt,omitempty"` // see [Container.Adopt]. Store format 6
	// InPart: the node reports a copy that lacks files. Storage has lost all of them, and HA went with that. Store format 6.
	InPart  bool   `json:"in_part,omitempty"`
	Storage string `json:"storage,omitempty"`
	HA      bool   `json:"ha,omitempty"`
}

// Recovering reports whether c's node is making it from a backup. Until that has succeeded, the lost node's copy is the one that counts.
func (c Container) Recovering() bool { return c.Task.Open && c.Task.Lost.Node != "" }

// BeginRecovery gives c to a node that makes it with the import t. That is a new beginning, and no edge of its states.
func (c *Container) BeginRecovery(to string, t Task, now time.Time) {
	if t.Lost = (LostHome{Node: c.Node, State: c.State}); c.TaskInDoubt() || c.SwapAbandoned() {
		c.Displaced = new(c.Task)
	}
	c.OpenTask(t, now)
	c.Node, c.State, c.Reason, c.Diagnostic, c.Missing, c.Untraced = to, ContainerCreating, "", Diagnostic{}, false, false
	c.Epoch++
}

// AbandonRecovery returns c to its lost node. What the other node has made of it has never run, and is of an earlier epoch from now on.
func (c *Container) AbandonRecovery(why string, now time.Time) {
	c.FailRecovery(TaskResult{Error: why}, now)
}

// FailRecovery is [Container.AbandonRecovery] with the result that a node has reported.
func (c *Container) FailRecovery(r TaskResult, now time.Time) {
	c.CloseTask(r, now)
	c.Node, c.State, c.Adopt = c.Task.Lost.Node, c.Task.Lost.State, c.Task.Lost.Adopt
	if lost := c.Task.Lost; lost.Storage != "" {
		c.Spec, c.SpecGen = c.Spec.OnStorage(lost.Storage), c.SpecGen+1
		c.Spec.HA = lost.HA
	}
	if c.Displaced != nil {
		c.LastRestore, c.Task, c.Displaced = new(c.Task), *c.Displaced, nil
	}
	c.Epoch++
}
