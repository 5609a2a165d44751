// Package census is the table of what a guest can multiply: how many of each kind are dumped, and what each adds to the freeze.
package census

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Kind is a row of the table.
type Kind int

// The kinds. An object may count in several: a socket has a descriptor.
const (
	Processes Kind = iota
	Threads
	Zombies
	Signals
	Timers
	Filters
	Instructions
	Mappings
	SharedMemory
	Descriptors
	Inherited
	Sockets
	Bound
	TCPConnections
	Copied
	Queued
	QueuedTCP
	Pipes
	FIFOs
	Piped
	Terminals
	DeletedFiles
	EpollEntries
	ForeignEntries
	EpollSteps
	Watches
	Locks
	MountNamespaces
	OtherNamespaces
	Mounts
	OwnMounts
	Tmpfs
	TmpfsFiles
	Attributes
	AttributeNames
	Paths
	Cgroups
	IPCObjects
	Messages
	Devices
	Addresses
	Routes
	RoutingRules
	FirewallObjects
	FirewallRules
	SetElements
	IPSetElements
	Connections
	// Kinds is their number.
	Kinds
)

const µs = time.Microsecond

// The costs are for two processors that both hosts share. Only their proportions matter once a cluster has moved something. Where a cost
// grows faster than the count, the limit is where that begins to show: `make bench-counts` measures both. The limits also keep CRIU's
// images, six for a process, one for a thread or zombie and two for shared memory, below the 28,000 that a manifest can name.
var table = [Kinds]struct {
	name string
	most int // 0: the container's memory bounds it
	each time.Duration
}{
	Processes:       {"processes", 2000, 1700 * µs},
	Threads:         {"threads", 4096, 600 * µs},
	Zombies:         {"zombies", 2000, 1000 * µs},
	Signals:         {"queued signals", 5000, 20 * µs},
	Timers:          {"POSIX timers", 10000, 10 * µs},
	Filters:         {"seccomp filters", 50000, 40 * µs}, // of all threads
	Instructions:    {"instructions in seccomp filters", 4 << 20, 1 * µs},
	Mappings:        {"mappings", 500000, 25 * µs},
	SharedMemory:    {"objects of shared memory", 4000, 400 * µs}, // a page store takes 4096
	Descriptors:     {"descriptors", 100000, 100 * µs},
	Inherited:       {"shared descriptors", 50000, 200 * µs},
	Sockets:         {"sockets", 50000, 500 * µs},
	Bound:           {"UDP and listening sockets", 4096, 0},
	TCPConnections:  {"TCP connections", 0, 0},                                                    // see connecting
	Copied:          {"bytes in attributes, filters and groups", 16 << 20, 100 * time.Nanosecond}, // for each holder, though the kernel has them once
	Queued:          {"bytes in sockets other than TCP", 32 << 20, 25 * time.Nanosecond},
	QueuedTCP:       {"bytes in TCP sockets", 0, 3 * time.Nanosecond},
	Pipes:           {"pipes", 1024, 0}, // the size of a table in CRIU, like the next two
	FIFOs:           {"open FIFOs", 1024, 0},
	Piped:           {"bytes in pipes", 256 << 20, 3 * time.Nanosecond},
	Terminals:       {"pseudo-terminals", 1000, 300 * µs},
	DeletedFiles:    {"deleted files", 4000, 400 * µs},
	EpollEntries:    {"epoll entries", 200000, 15 * µs},
	ForeignEntries:  {"epoll entries under another number", 5000, 700 * µs},
	EpollSteps:      {"steps through epoll sets", 800000000, 50 * time.Nanosecond},
	Watches:         {"inotify watches", 100000, 40 * µs},
	Locks:           {"file locks", 5000, 40 * µs},
	MountNamespaces: {"mount namespaces", 150, 5000 * µs},
	OtherNamespaces: {"UTS and IPC namespaces", 200, 3000 * µs},
	Mounts:          {"mounts", 5000, 400 * µs},
	OwnMounts:       {"mounts in one namespace", 2000, 0},
	Tmpfs:           {"tmpfs file systems", 1000, 200 * µs},
	TmpfsFiles:      {"files in tmpfs", 100000, 70 * µs},
	Attributes:      {"extended attributes", 50000, 30 * µs},
	AttributeNames:  {"bytes in the names of a file's attributes", 64 << 10, 0},
	Paths:           {"bytes in paths", 64 << 20, 0}, // it bounds the memory of a check
	Cgroups:         {"cgroups", 1000, 300 * µs},
	IPCObjects:      {"IPC objects", 4096, 100 * µs},
	Messages:        {"System V messages", 4000, 50 * µs},
	Devices:         {"network devices", 64, 2000 * µs}, // the agent keeps each one's sysctls open
	Addresses:       {"addresses", 2000, 70 * µs},
	Routes:          {"routes and neighbours", 100000, 30 * µs},
	RoutingRules:    {"routing rules", 2000, 30 * µs},
	FirewallObjects: {"firewall tables, chains and sets", 1500, 150 * µs},
	FirewallRules:   {"firewall rules", 50000, 25 * µs},
	SetElements:     {"elements of nftables sets", 50000, 13 * µs},
	IPSetElements:   {"elements of ipsets", 1000000, 2 * µs},
	Connections:     {"tracked connections", 100000, 20 * µs},
}

// perFreeze is what an empty container would cost.
const perFreeze = 17 * time.Millisecond

// String is the kind's name in docs/limits.md.
func (k Kind) String() string { return table[k].name }

// Most is the kind's limit; 0: it has none of its own.
func (k Kind) Most() int { return table[k].most }

// TooMany is the error of a count beyond its limit.
type TooMany struct{ Kind }

func (e TooMany) Error() string { return fmt.Sprintf("it has more than %d %s", e.Most(), e.Kind) }

// Counts is a census.
type Counts struct {
	// Lenient allows a tenth more than each limit.
	Lenient bool
	of      [Kinds]int
}

// Of returns a count.
func (c *Counts) Of(k Kind) int { return c.of[k] }

// Add counts n more. Its error is a [TooMany], and ends the counting.
func (c *Counts) Add(k Kind, n int) error {
	const far = 1 << 38 // beyond any limit, and from an overflow
	c.of[k] = min(c.of[k]+min(max(n, 0), far), far)
	most := k.Most()
	if c.Lenient {
		most += most / 10
	}
	if most > 0 && c.of[k] > most {
		return TooMany{k}
	}
	return nil
}

// AtLeast is Add for a kind whose count is the highest of several.
func (c *Counts) AtLeast(k Kind, n int) error { return c.Add(k, max(n, 0)-c.of[k]) }

// Cost is what the counted objects take under the freeze.
func (c *Counts) Cost() time.Duration {
	sum := perFreeze
	for k := range Kinds {
		sum += c.cost(k)
	}
	return sum
}

// Updating is the cost of a freeze in which twins are brought up to date, by that of one in which they are restored, if no process sleeps.
const Updating = .75

// sleeping is the same for what a process has of its own, if it was dumped ahead and is kept.
const sleeping = .03

// connecting is what a TCP connection costs more with twins, which get it only in the last freeze.
const connecting = 1000 * µs

// CostWithTwins is Cost for the last freeze of a stand-by restore. awake is a census of the processes that it dumps.
func (c *Counts) CostWithTwins(awake *Counts) time.Duration {
	var kept time.Duration
	for _, k := range []Kind{Processes, Threads, Filters, Instructions, Mappings, Descriptors, Inherited} {
		kept += max(0, c.cost(k)-awake.cost(k))
	}
	return time.Duration(Updating*float64(c.Cost()-kept)+sleeping*float64(kept)) + time.Duration(c.of[TCPConnections])*connecting
}

func (c *Counts) cost(k Kind) time.Duration { return time.Duration(c.of[k]) * table[k].each }

// Costly names the counts that have at least a twentieth of the cost, and those of always.
func (c *Counts) Costly(always ...Kind) string {
	var parts []string
	for k := range Kinds {
		if slices.Contains(always, k) || 20*c.cost(k) >= c.Cost() {
			parts = append(parts, fmt.Sprint(c.of[k], " ", k))
		}
	}
	if last := len(parts) - 1; last > 0 {
		return strings.Join(parts[:last], ", ") + " and " + parts[last]
	}
	return strings.Join(parts, "")
}

// Carried lets a released struct have a census, and adds nothing to its exported names: it is embedded under an unexported alias.
type Carried struct{ counts Counts }

func (c *Carried) census() *Counts { return &c.counts }

// In returns the census in a struct that embeds [Carried].
func In(s interface{ census() *Counts }) *Counts { return s.census() }
