package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// A fleet is a small, nearly full cluster with rules and unlike hosts. It judges moves by itself, without the scheduler.
type fleet struct {
	hosts  []fleetHost
	guests []fleetGuest
	out    int // the first so many hosts are to be emptied
}

const (
	memoryUnit = 256 << 20
	hostUnits  = 32
)

type fleetHost struct {
	rack                               int
	ssd, bridge, images, manyCPUs, old bool
}

type fleetGuest struct {
	on, units                              int
	apart, together                        string // GROUP or GROUP@rack
	ssd, bridge, image, highCPU, newOption bool
	stopped, pinned                        bool
}

func hostName(n int) string  { return fmt.Sprint("n", n+1) }
func guestName(i int) string { return fmt.Sprint("c", i) }

func randomFleet(seed uint64) fleet {
	r := rand.New(rand.NewPCG(seed, 34))
	one := func(in int) bool { return r.IntN(in) == 0 }
	f := fleet{out: 1}
	for range 3 + r.IntN(3) {
		f.hosts = append(f.hosts, fleetHost{r.IntN(3), !one(4), !one(4), !one(6), !one(6), one(8)})
	}
	if len(f.hosts) == 5 && one(3) {
		f.out = 2
	}
	// What the remaining hosts will hold, if everything can be packed.
	budget := (len(f.hosts) - f.out) * hostUnits * (75 + r.IntN(26)) / 100
	leaving := 0
	for try := 0; try < 200 && budget > 1 && len(f.guests) < 16; try++ {
		g := fleetGuest{on: r.IntN(len(f.hosts)), units: min(budget, 2+r.IntN(13)+r.IntN(2)*r.IntN(8)), ssd: one(10), bridge: one(10), image: one(14),
			highCPU: one(14), newOption: one(14), stopped: one(8), pinned: one(10)}
		if try < 2*f.out {
			g.on = try % f.out
		}
		if one(3) {
			g.apart = []string{"db", "db", "web", "ring@rack"}[r.IntN(4)]
		}
		if one(5) {
			g.together, g.units = []string{"shop", "mail", "zone@rack"}[r.IntN(3)], min(g.units, 8)
		}
		f.guests = append(f.guests, g)
		last, at := len(f.guests)-1, f.places()
		if at[last] = -1; !f.admits(at, last, g.on) || !f.whole(f.places()) || g.on < f.out && leaving == 5 {
			f.guests = f.guests[:last]
			continue
		}
		if budget -= g.units; g.on < f.out {
			leaving++
		}
	}
	return f
}

func (f fleet) places() (at []int) {
	for _, g := range f.guests {
		at = append(at, g.on)
	}
	return at
}

func (f fleet) sameDomain(group string, a, b int) bool {
	return a == b || a >= 0 && b >= 0 && strings.HasSuffix(group, "@rack") && f.hosts[a].rack == f.hosts[b].rack
}

// suits tells whether a host could ever run a guest.
func (f fleet) suits(i, n int) bool {
	g, h := f.guests[i], f.hosts[n]
	return (h.ssd || !g.ssd) && (h.bridge || !g.bridge) && (h.images || !g.image) && (h.manyCPUs || !g.highCPU) &&
		(!h.old || !g.image && !g.highCPU && !g.newOption)
}

// admits tells whether guest i may enter host n while the guests are at these places. Affinity is left to whole.
func (f fleet) admits(at []int, i, n int) bool {
	used := f.guests[i].units
	for j, other := range f.guests {
		if at[j] == n {
			used += other.units
		}
		if j != i && other.apart != "" && other.apart == f.guests[i].apart && f.sameDomain(other.apart, at[j], n) {
			return false
		}
	}
	return used <= hostUnits && f.suits(i, n) && at[i] != n
}

// whole tells whether every affinity group is in one domain.
func (f fleet) whole(at []int) bool {
	for i, g := range f.guests {
		for j, other := range f.guests[:i] {
			if g.together != "" && g.together == other.together && !f.sameDomain(g.together, at[i], at[j]) {
				return false
			}
		}
	}
	return true
}

// exhaustive tries every sequence of moves in which no guest moves twice, and returns the fewest moves of other guests, at most two,
// with which the hosts become empty; -1 if there is no such plan.
func (f fleet) exhaustive() int {
	for extra := 0; extra <= 2; extra++ {
		if f.search(f.places(), extra, map[[16]int8]bool{}) {
			return extra
		}
	}
	return -1
}

func (f fleet) search(at []int, extra int, seen map[[16]int8]bool) bool {
	var key [16]int8
	for i, n := range at {
		key[i] = int8(n)
	}
	if seen[key] {
		return false
	}
	if seen[key] = true; slices.Min(at) >= f.out && f.whole(at) {
		return true
	}
	for i, g := range f.guests {
		left := extra
		if g.on >= f.out {
			left--
		}
		if at[i] != g.on || left < 0 || g.on >= f.out && g.pinned {
			continue
		}
		for n := f.out; n < len(f.hosts); n++ {
			if f.admits(at, i, n) {
				at[i] = n
				found := f.search(at, left, seen)
				if at[i] = g.on; found {
					return true
				}
			}
		}
	}
	return false
}

// replay checks that each move is allowed when it is made, and that all together empty the hosts. It returns how many are extra.
func (f fleet) replay(moves []scheduler.Move) (extra int, err error) {
	at := f.places()
	for _, mv := range moves {
		var i, n int
		if _, err := fmt.Sscanf(mv.Name+" "+mv.To, "c%d n%d", &i, &n); err != nil {
			return 0, err
		}
		g := f.guests[i]
		if n--; at[i] != g.on || n < f.out || !f.admits(at, i, n) || g.on >= f.out && g.pinned {
			return 0, fmt.Errorf("%s may not move to %s", mv.Name, mv.To)
		}
		if at[i] = n; g.on >= f.out {
			extra++
		}
	}
	if slices.Min(at) < f.out || !f.whole(at) {
		return 0, fmt.Errorf("the plan ends with the places %v", at)
	}
	return extra, nil
}

func (f fleet) leaving() (names []string) {
	for n := range f.out {
		names = append(names, hostName(n))
	}
	return names
}

func (h fleetHost) labels() map[string]string {
	return map[string]string{"rack": fmt.Sprint("r", h.rack), "disk": map[bool]string{true: "ssd", false: "hdd"}[h.ssd]}
}

// describe is what the host's agent reports of it.
func (h fleetHost) describe(info *cluster.NodeInfo) {
	info.Features.Format, info.Features.CPUs = cluster.Format5, "0-3"
	info.Net.Host = cluster.HostNet{DefaultBridge: "vzbr0", Bridges: []string{"vzbr0"}}
	switch {
	case h.bridge:
		info.Net.Host.Bridges = []string{"br9", "vzbr0"}
	case h.ssd: // it has the bridge, but does not forward there
		info.Net.Host.Bridges, info.Net.Host.Unusable = []string{"br9", "vzbr0"}, map[string]string{"br9": "its firewall drops the packets of br9"}
	}
	if !h.images {
		info.Features.NoImage = "no loop devices"
	}
	if h.manyCPUs {
		info.Features.CPUs = "0-15"
	}
	if h.old {
		info.Features.Format = 0
	}
}

func (g fleetGuest) spec() cluster.Spec {
	list := func(on bool, item string) []string { return map[bool][]string{true: {item}}[on] }
	s := cluster.Spec{Template: "t", OnBoot: true, NoRebalance: g.pinned,
		Resources: cluster.Resources{CPUMilli: 100, MemoryBytes: uint64(g.units) * memoryUnit, DiskBytes: 1 << 30},
		Rules:     cluster.Rules{AntiAffinity: list(g.apart != "", g.apart), Affinity: list(g.together != "", g.together), Constraints: list(g.ssd, "disk=ssd")}}
	s.Net.Bridge, s.CPUMask, s.Layout = cmp.Or(list(g.bridge, "br9")...), cmp.Or(list(g.highCPU, "8-15")...), cluster.Layout(cmp.Or(list(g.image, "image")...))
	if g.newOption {
		s.IOPSLimit = 100
	}
	return s
}

// model is the fleet as the scheduler gets it from the records.
func (f fleet) model() *scheduler.Model {
	var nodes []cluster.Node
	var containers []cluster.Container
	for n, h := range f.hosts {
		node := cluster.Node{Name: hostName(n), State: cluster.NodeOnline, Labels: h.labels()}
		node.Info.Capacity = cluster.Resources{CPUMilli: 8000, MemoryBytes: hostUnits * memoryUnit, DiskBytes: 64 << 30}
		h.describe(&node.Info)
		nodes = append(nodes, node)
	}
	for i, g := range f.guests {
		c := cluster.Container{CTID: fmt.Sprint(101 + i), Name: guestName(i), Node: hostName(g.on), Spec: g.spec(), State: cluster.ContainerRunning, Want: cluster.WantRunning}
		if g.stopped {
			c.State, c.Want = cluster.ContainerStopped, cluster.WantStopped
		}
		containers = append(containers, c)
	}
	return scheduler.NewModel(scheduler.NewSnapshot(nodes, containers, nil, 0))
}
