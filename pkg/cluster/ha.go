package cluster

import "time"

// Times of the end of a lease, for containers that may be started elsewhere. See [Takeover].
const (
	DefaultGrace = 3 * time.Second // they stay frozen for so long before they are killed
	FenceMargin  = 2 * time.Second // killing them, and flushing what they had written, may take so long
)

// Takeover is how long after a node's last report its containers may be started elsewhere. The node counts its lease from when it sent that
// report, the masters from when it came, so theirs ends later; 1 % is for clocks that run at different speeds, and a second for
// everything that is not thought of.
func Takeover(lease, grace time.Duration) time.Duration {
	return (lease+grace+FenceMargin)*101/100 + time.Second
}

// MaxHAPriority is the highest priority that a container can have at a fail-over; the usual one is 0.
const MaxHAPriority = 1000

// Storage is a directory that several hosts reach, as one of them sees it. Two hosts have the same one if both parts are equal.
type Storage struct {
	Name string `json:"name"`
	ID   string `json:"id"` // random, from a file in it: so that a host which has not mounted it is told from one which has
}

// StorageID returns the id of the storage that the node knows under a name; empty: it has none.
func (i NodeInfo) StorageID(name string) string {
	for _, s := range i.Storage {
		if s.Name == name {
			return s.ID
		}
	}
	return ""
}

// Failover is what is remembered of a container's last start on another node after its own had died.
type Failover struct {
	From  string    `json:"from"`  // the node that had died
	At    time.Time `json:"at"`    // when the other one was chosen
	Count int       `json:"count"` // how many there were without a quiet time in between

	// Order is the start that came with it (Container.RunGen). Whatever an operator orders afterwards is his own matter.
	Order uint64 `json:"order,omitempty"`
	// Tried are the nodes that could not start it since, in order.
	Tried []string `json:"tried,omitempty"`
	// Leaving: its node is the last of them and has to let go of it; from Next on another one tries.
	Leaving bool      `json:"leaving,omitempty"`
	Next    time.Time `json:"next,omitzero"`
	// Data says what it went on with and what was left behind, if that was a replica. Store format 5.
	Data string `json:"data,omitempty"`
	// Relaxed are the rules that it has broken, until they hold again. Store format 6.
	Relaxed []RuleKind `json:"relaxed,omitempty"`
}

// AwaitGuard is called before c's spec gets a value of HA. Whether c is wanted to run does not count: its node may not have heard of a stop.
func (c *Container) AwaitGuard(ha bool) {
	if ha != c.Spec.HA {
		c.HAPending = ha
	}
}

// ConfirmGuard takes the report of c's node: whether it runs c only under guard, and which spec it has applied.
func (c *Container) ConfirmGuard(guarded bool, specGen uint64) {
	c.HAPending = c.HAPending && (!guarded || specGen < c.SpecGen)
}

// MinVoters is how many voting masters fail-over needs: with fewer the loss of one is the loss of all, and who is cut off can't be told from who
// is dead.
const MinVoters = 3

// HASettings say whether containers are started elsewhere when their node dies. The zero value: they are.
type HASettings struct {
	Disarmed bool      `json:"disarmed"`
	Reason   string    `json:"reason,omitempty"`
	Changed  time.Time `json:"changed,omitzero"`
}

// HAStatus is the answer to "what would happen if a node died now?".
type HAStatus struct {
	HASettings
	Voters   int           `json:"voters"`   // masters that vote; fail-over needs three
	Takeover time.Duration `json:"takeover"` // from a node's last report to the start of its containers elsewhere
	Problems []string      `json:"problems,omitempty"`
	Waiting  []string      `json:"waiting,omitempty"` // nodes that have not yet followed the last arm or disarm
	// Containers are those that are to be started elsewhere, in the order in which they would be.
	Containers []HAContainer `json:"containers"`
	// Omitted counts those that are left out of a very long list. None of them has a problem, unless all in the list have.
	Omitted int `json:"omitted,omitempty"`
}

// HAContainer is one container's part of a [HAStatus].
type HAContainer struct {
	CTID     string         `json:"ctid"`
	Name     string         `json:"name,omitempty"`
	Node     string         `json:"node"`
	State    string         `json:"state"`
	Priority int            `json:"priority"`
	Storage  string         `json:"storage"`
	Others   []string       `json:"others"` // nodes that could take it over now; in a large cluster only one of them
	Last     Failover       `json:"last,omitzero"`
	Problem  string         `json:"problem,omitempty"`   // why it would not be started elsewhere now
	NoTarget string         `json:"no_target,omitempty"` // why Others is empty
	Replica  *ReplicaStatus `json:"replica,omitempty"`

	Cause     StuckCause `json:"cause,omitempty"`     // the kind of NoTarget
	MakeRoom  bool       `json:"make_room,omitempty"` // other containers would move first
	Relaxed   []RuleKind `json:"relaxed,omitempty"`   // the rules that it would break
	Unchecked bool       `json:"unchecked,omitempty"` // it is new where it is, so Others is not known yet
}

// validateHA checks what a spec says of storage and high availability.
func (s Spec) validateHA() error {
	if s.Storage != "" && !nameRE().MatchString(s.Storage) {
		return &InvalidError{"storage", s.Storage, "not the name of a storage", nameRule}
	}
	if s.HA && s.Replica != "" && s.MaxDataLoss == 0 {
		return &InvalidError{"ha", "yes", "a failover to its replica loses the latest writes", "say how much may be lost, for example --max-data-loss 2m"}
	}
	if s.HA && s.Replica == "" && s.Storage == "" {
		return &InvalidError{"ha", "yes", "its disk is on one node, so no other could start it",
			"give it a --replica, or put it on a storage that several nodes share (create or migrate --storage NAME); 'node show' lists each node's"}
	}
	if s.HA && s.Replica == "" && !s.AllShared() {
		return &InvalidError{"ha", "yes", "one of its volumes is on one node, so no other could start it", "keep all volumes on the storage " + s.Storage}
	}
	if s.HA && s.UsesHost() {
		return &InvalidError{"ha", "yes", "another node may lack its bind mounts or host devices", "use either --ha or those"}
	}
	return nil
}
