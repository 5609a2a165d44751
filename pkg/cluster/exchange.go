package cluster

// Exchange says between which nodes and one node containers can move live, by all that [Incompatible] compares. It is not stored.
type Exchange struct {
	// Group is equal for nodes that exchange containers both ways, and are alike towards all others; 0: it can do so with none. Numbers change as nodes do.
	Group int `json:"group"`
	// Reason is why it has no group.
	Reason string `json:"reason,omitempty"`
	// To are the first [MaxExchangeTargets] of the other groups that take its containers, and MoreTo counts the rest.
	To     []int `json:"to,omitempty"`
	MoreTo int   `json:"more_to,omitempty"`
	// Obstacles are given only if this node alone was asked for.
	Obstacles []Obstacle `json:"obstacles,omitempty"`
}

// MaxExchangeTargets limits [Exchange.To].
const MaxExchangeTargets = 20

// Obstacle says why containers cannot move live between a node and another group, with that group's first node as the example.
type Obstacle struct {
	Group int    `json:"group"`
	To    string `json:"to,omitempty"`   // why none can go there; empty: they can
	From  string `json:"from,omitempty"` // why none can come from there
}
