package cluster

// FullDisk is where a host's disk counts as full, in per cent. Such a node retains no copies when it is evacuated.
const FullDisk = 90

// Prepared is what the preparation of an evacuation, or its undoing, does for one container.
type Prepared struct {
	CTID string `json:"ctid"`
	Name string `json:"name,omitempty"`
	Node string `json:"node"`
	// Standby is the node that gets or has its replica, or loses a copy; empty: none, and Note says why.
	Standby string `json:"standby,omitempty"`
	Note    string `json:"note,omitempty"`
	// Unprepared: its move will send all its files.
	Unprepared bool `json:"unprepared,omitempty"`
}
