package foreign

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// tuningRE matches the settings without which a route still leads the same packets to the same gateway.
var tuningRE = regexp.MustCompile(`^(metrics?|pref) `)

// Route is one that the original has, as text.
type Route struct {
	To, Via string
	Extra   []string // its further settings, each a name and a value
	from    string   // the parameter that has it
	usual   uint64   // its metric if it names none, unless that is the kernel's
	// scripted: a command of the guest adds it. unexplained: the running guest has it, and no file that was read.
	scripted, unexplained bool
}

// metric returns the further settings of a route with that metric, which may be empty.
func metric(value string) []string {
	if value == "" {
		return nil
	}
	return []string{"metric " + value}
}

// destination is not valid if it cannot be read.
func (r Route) destination() netip.Prefix {
	to := r.To
	if to == "default" {
		p, _ := cmp.Or(cluster.AddrOf(r.Via), netip.IPv4Unspecified()).Prefix(0) // every address has one
		return p
	}
	if _, mask, _ := strings.Cut(to, "/"); strings.Contains(mask, ".") {
		to, _ = cluster.ParseAddress(to)
	}
	if ip, err := netip.ParseAddr(to); err == nil && ip.Zone() == "" {
		return netip.PrefixFrom(ip, ip.BitLen())
	}
	p, _ := netip.ParsePrefix(to)
	return p.Masked()
}

func (r Route) sameAs(o Route) bool {
	return r.destination() == o.destination() && cluster.AddrOf(r.Via) == cluster.AddrOf(o.Via)
}

// rank is the metric. Of the routes to one destination, the kernel uses that with the lowest.
func (r Route) rank() uint64 {
	for _, e := range r.Extra {
		if n, err := strconv.ParseUint(strings.TrimPrefix(e, "metric "), 10, 32); err == nil {
			return n
		}
	}
	if r.usual == 0 && r.destination().Addr().Is6() {
		return 1024
	}
	return r.usual
}

// plain tells whether the node can add a route that leads the same packets to the same gateway.
func (r Route) plain() bool {
	return !slices.ContainsFunc(r.Extra, func(e string) bool { return !tuningRE.MatchString(e) })
}

func (r Route) String() string {
	words := []string{r.To}
	if r.Via != "" {
		words = append(words, "via", r.Via)
	}
	return strings.Join(append(words, r.Extra...), " ")
}

// NoteRoute lists a route that the container does not get.
func (c *Container) NoteRoute(r Route, format string, args ...any) {
	c.Note(Setting{Parameter: cmp.Or(r.from, "route"), Value: r.String()}, format, args...)
}

const withoutAddress = "%s has no fixed address of this IP version, and the node replaces the guest's configuration of it; " +
	"unless a lease brings the route, have a script of the guest add it, or create /etc/vzcluster-own-network in the guest"

// way is a route of an interface.
type way struct {
	Route
	nic *NIC
}

// addRoutes gives the container its gateways, and the other routes of its interfaces. The node's have no metric, so it gets only those in use.
func (c *Container) addRoutes() {
	var all []way
	inUse := map[netip.Prefix]way{}
	for i := range c.NICs {
		n := &c.NICs[i]
		for _, gateway := range n.Gateways {
			r := Route{To: "default", Via: gateway, from: n.Parameter + " gateway"}
			if n.running != nil { // what it has now counts
				r.usual = math.MaxUint64
			}
			all = append(all, way{r, n})
		}
		for _, r := range n.Routes {
			all = append(all, way{r, n})
		}
		for _, r := range n.Learned {
			if old, ok := inUse[r.destination()]; r.plain() && (!ok || r.rank() < old.rank()) {
				inUse[r.destination()] = way{r, n}
			}
		}
	}
	slices.SortStableFunc(all, func(a, b way) int {
		return cmp.Or(cmp.Compare(a.destination().Addr().BitLen(), b.destination().Addr().BitLen()), cmp.Compare(a.rank(), b.rank()))
	})
	added := map[netip.Prefix]bool{}
	for _, w := range all {
		to := w.destination()
		best, ok := inUse[to]
		switch same := ok && best.nic == w.nic && best.sameAs(w.Route); {
		case !w.plain(), !to.IsValid():
			c.NoteRoute(w.Route, notPlain)
		case same && added[to]:
		case ok && !same && (added[to] || best.rank() < w.rank()):
			if w.scripted {
				c.NoteRoute(w.Route, leftToCommand)
			} else {
				c.NoteRoute(w.Route, "%v on %s is the one in use, and a spare route is not imported; have a script of the guest add it", best.Route, best.nic.Name)
			}
		case c.addRoute(w):
			inUse[to], added[to] = w, true
			c.noteChanges(w)
		}
	}
	maps.DeleteFunc(inUse, func(to netip.Prefix, _ way) bool { return added[to] || to.Bits() != 0 })
	for _, to := range slices.SortedFunc(maps.Keys(inUse), netip.Prefix.Compare) {
		c.noteDisplaced(inUse[to])
	}
}

const notPlain = "only routes of the main table with a gateway and no further settings are imported; have a script of the guest add it"

func (c *Container) addRoute(w way) bool {
	route, err := cluster.ParseRoute(w.destination().String() + ",via=" + w.Via + ",dev=" + w.nic.Name)
	s := Setting{Parameter: cmp.Or(w.from, "route"), Value: w.String()}
	switch {
	case err != nil:
		c.Note(s, notPlain)
	case w.nic.Name == cluster.InterfaceName(0) && route.To.Bits() == 0 && c.Spec.Net.Gateway == "":
		return c.set(s, func(spec *cluster.Spec) { spec.Net.Gateway = route.Via.String() })
	case !w.nic.fixedFor(route.To):
		c.Note(s, withoutAddress, w.nic.Name)
	default:
		return c.set(s, func(spec *cluster.Spec) { spec.Net.Routes = append(spec.Net.Routes, route.String()) })
	}
	return false
}

// noteChanges says how a route differs now that the node adds it.
func (c *Container) noteChanges(w way) {
	var changes []string
	if len(w.Extra) > 0 {
		changes = append(changes, "it is imported with only its destination and gateway")
	}
	for _, n := range c.NICs {
		if to := w.destination(); !c.running && w.rank() > 0 && to.Bits() == 0 && to.Addr().Is4() && n.Leases() {
			changes = append(changes, "it has no metric here, so a default route from the lease of "+n.Name+" is not preferred to it")
		}
	}
	if w.unexplained {
		changes = append(changes, "no file that was read has it, so the node adds it. A command of the guest that adds it again "+failsBesideNode)
	}
	if changes != nil {
		c.NoteRoute(w.Route, "%s", strings.Join(changes, "; "))
	}
}

// noteDisplaced lists a default route that is left to the guest, if the node may add one on another interface.
func (c *Container) noteDisplaced(w way) {
	to := w.destination()
	if to.Addr().Is4() && w.nic.Name == cluster.InterfaceName(0) && slices.Contains(w.nic.Addresses, cluster.AddressDHCP) {
		return
	}
	if i := slices.IndexFunc(c.NICs, func(n NIC) bool { return n.Name != w.nic.Name && n.fixedFor(to) }); i >= 0 {
		c.NoteRoute(w.Route, "the gateway of %s's network or node, if there is one, takes the place of this route on %s; "+
			"to keep it, give that interface a fixed address, and --route default,via=%s,dev=%[2]s", c.NICs[i].Name, w.nic.Name, w.Via)
	}
}
