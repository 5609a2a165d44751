package cluster

import "time"

// Overview sums the cluster up. Its lists are cut short, so its size does not grow with the cluster.
type Overview struct {
	Status   Status    `json:"status"`
	Capacity Resources `json:"capacity"` // of the online nodes
	Reserved Resources `json:"reserved"` // by their containers
	// Nodes are the first of those that match the search: the ones that need attention, then the others, each by name.
	Nodes    []NodeSummary `json:"nodes"`
	Matching int           `json:"matching"`
	Moves    []MoveSummary `json:"moves"` // the first open migrations; queued ones last
}

// NodeSummary is a node in an [Overview].
type NodeSummary struct {
	Name        string             `json:"name"`
	State       NodeState          `json:"state"`
	Cordoned    bool               `json:"cordoned,omitempty"`
	Maintenance DrainState         `json:"maintenance,omitempty"`
	Capacity    Resources          `json:"capacity"`
	Reserved    Resources          `json:"reserved"`
	Load        *Load              `json:"load,omitempty"` // absent: not known yet
	Total       int                `json:"total"`          // containers
	Running     int                `json:"running"`
	Containers  []ContainerSummary `json:"containers"` // the first ones
}

// ContainerSummary is a container in an [Overview].
type ContainerSummary struct {
	CTID   string         `json:"ctid"`
	Name   string         `json:"name,omitempty"`
	State  ContainerState `json:"state"`
	Status ContainerState `json:"status"` // by [Container.Status]
	Moving bool           `json:"moving,omitempty"`
}

// MoveSummary is an open migration in an [Overview].
type MoveSummary struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"` // of the container
	MoveProgress
}

// LoadSample is the mean load between the sample before and Time.
type LoadSample struct {
	Time time.Time `json:"time"`
	Load
}
