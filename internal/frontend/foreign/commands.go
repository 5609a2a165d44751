package foreign

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/ipcmd"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// addition is an address, or the destination of a route and perhaps its gateway.
type addition struct {
	route   bool
	to, via netip.Addr
}

// commands is what the guest's commands add at each boot. Adding it first would make them fail.
type commands struct {
	added map[addition]bool
	// defaults add a default route, and fail if the node has added one. It mends the plain ones in the files of ifupdown.
	defaults []command
}

type command struct {
	Setting
	to netip.Prefix
}

func (s commands) addAddress(ip netip.Addr) bool { return s.added[addition{to: ip}] }

func (s commands) addRoute(r Route) bool {
	to := r.destination().Addr()
	return s.added[addition{true, to, cluster.AddrOf(r.Via)}] || s.added[addition{route: true, to: to}]
}

func (g *Guest) commands() commands {
	all := commands{added: map[addition]bool{}}
	sourced, _ := g.sources()
	for _, name := range slices.Sorted(maps.Keys(g.files)) {
		ifupdown := slices.Contains(sourced, name)
		if !ifupdown && !scriptRE.MatchString(name) {
			continue
		}
		var alias, proxmox bool // the node disables the commands that Proxmox has written
		var before string
		for line := range strings.Lines(g.files[name]) {
			switch words := strings.Fields(line); {
			case !ifupdown || len(words) < 2:
			case words[0] == "iface":
				alias = strings.Contains(words[1], ":")
			case alias && words[0] == "address":
				all.added[addition{to: cluster.AddrOf(words[1])}] = true
			case words[0][0] == '#':
				proxmox = strings.Contains(line, "BEGIN PVE") || proxmox && !strings.Contains(line, "END PVE")
			}
			for _, c := range ipcmd.Parse(line) {
				if proxmox || c.Table != "" {
					continue
				}
				all.added[addition{c.Route, c.To.Addr(), c.Via}] = true
				mended := ifupdown && c.Via.IsValid() && ipcmd.Whole(before, line)
				if c.Exclusive && c.To.Bits() == 0 && !mended && len(all.defaults) < maxGuestNotes {
					all.defaults = append(all.defaults, command{Setting{Parameter: "/" + name, Value: strings.TrimSpace(line)}, c.To})
				}
			}
			before = line
		}
	}
	return all
}

const failsBesideNode = "fails with 'File exists', which may end its script; write 'ip route replace' there"

// noteDefaults lists the commands that a default route of the node is in the way of.
func (c *Container) noteDefaults(s commands) {
	for _, d := range s.defaults {
		if slices.ContainsFunc(c.NICs, func(n NIC) bool { return n.fixedFor(d.to) }) {
			c.Note(d.Setting, "the node adds a default route first, by the container's gateway or that of its network. This command then "+failsBesideNode)
		} else if len(c.NICs) > 0 {
			c.NICs[0].Own = append(c.NICs[0].Own, d.Setting)
		}
	}
}

// adoptGateway takes the default route that a command of ifupdown adds, since the node would add that of the network instead.
func (n *NIC) adoptGateway(s Setting) {
	for _, c := range ipcmd.Parse(s.Value) {
		if c.Route && c.To.Bits() == 0 && c.Via.IsValid() && c.Table == "" && n.fixedFor(c.To) {
			n.Routes = append(n.Routes, Route{To: "default", Via: c.Via.String(), Extra: metric(c.Metric), from: s.Parameter, scripted: true})
		}
	}
}
