package foreign

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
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

// addRoutes gives the container its gateways, and the other routes of its interfaces.
func (c *Container) addRoutes() {
	for _, n := range c.NICs {
		slices.SortStableFunc(n.Gateways, func(a, b string) int { return cmp.Compare(cluster.AddrOf(a).BitLen(), cluster.AddrOf(b).BitLen()) })
		for _, gateway := range n.Gateways {
			c.addRoute(n, Route{To: "default", Via: gateway, from: n.Parameter + " gateway"})
		}
	}
	for _, n := range c.NICs {
		for _, r := range n.Routes {
			c.addRoute(n, r)
		}
	}
}

func (c *Container) addRoute(n NIC, r Route) {
	const untuned = "it is imported with only its destination and gateway"
	to := r.To
	if a, err := cluster.ParseAddress(to); err == nil && strings.Contains(to[strings.Index(to, "/")+1:], ".") && strings.Contains(to, "/") {
		to = a // it has a dotted netmask
	}
	if p, err := netip.ParsePrefix(to); err == nil {
		to = p.Masked().String()
	}
	route, err := cluster.ParseRoute(to + ",via=" + r.Via + ",dev=" + n.Name)
	if err != nil || slices.ContainsFunc(r.Extra, func(e string) bool { return !tuningRE.MatchString(e) }) {
		c.NoteRoute(r, "only routes of the main table with a gateway and no further settings are imported; have a script of the guest add it")
		return
	}
	net, s := c.Spec.Net, Setting{Parameter: cmp.Or(r.from, "route"), Value: r.String()}
	gateway := n.Name == cluster.InterfaceName(0) && route.To.Bits() == 0
	if gateway && net.Gateway == "" && !c.set(s, func(spec *cluster.Spec) { spec.Net.Gateway = route.Via.String() }) {
		return
	}
	if gateway && c.Spec.Net.Gateway == route.Via.String() || slices.Contains(net.Routes, route.String()) {
		if slices.ContainsFunc(r.Extra, func(e string) bool { return !strings.HasPrefix(e, "metric ") }) {
			c.NoteRoute(r, untuned)
		}
		return
	}
	if net.Routes = []string{route.String()}; net.RoutesInForce() == nil {
		c.NoteRoute(r, "%s has no fixed address of this IP version; have a script of the guest add it", n.Name)
	} else if c.set(s, func(spec *cluster.Spec) { spec.Net.Routes = append(spec.Net.Routes, route.String()) }) && len(r.Extra) > 0 {
		c.NoteRoute(r, untuned)
	}
}
