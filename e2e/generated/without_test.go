package generated

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/node/criu"
)

// stateless are the patches and units that carry no state of a container.
var stateless = strings.Fields(`light-forks prepared wait-to-seize vfork shown-pages shown-mappings ready-segments populate join-time inherited-memory hold hidden-segments
	hidden-files small-archives skip-conntrack few-commands few-injections few-pages few-lookups text-in-place finish-together direct-mounts
	usual-buffers shared-filter kept-mounts prepared-mounts prepared-namespaces dump-ahead twins`)

// elsewhere are those whose loss no program here can show, and the reason.
var elsewhere = map[string]string{
	"mappings":         "it edits images only for a stock CRIU",
	"exit-writes":      "it only refuses",
	"device-settings":  "the census has its probes",
	"firewall-lists":   "the census has its probes",
	"kernel-settings":  "the census has its probes",
	"group-flows":      "it needs a security group: see TestSecurityGroups",
	"listings":         "the end of a directory has another offset only on unlike file systems",
	"service-dirs":     "it needs runit: see TestPublished",
	"xsave-components": "few processors have such registers: see TestRegistersThatCRIUHasNoFieldFor",
	"udp-errors":       "see the probes of the census",
	"log-groups":       "see the probes of the census",
	"shared-ports":     "see the probes of the census",
	"bound-files":      "see TestOthersChangeFilesInBindMounts",
	"file-times":       "see the case directory_times",
	"socket-creators":  "see the probes of the census",
	"flight-locks":     "see the probes of the census",
	"whole-pipes":      "see the tests of pipes in e2e/bounds",
	"anonymous-sync":   "see the case anonymous_sync",
	"tcp-lock":         "it closes a race between two ends of a connection",
	"inotify-handles":  "it closes a race with other containers' mounts: see TestWatchesBesideMounts",
}

func trapFile(t *testing.T, node, name string) string {
	dir, err := c.Lab.RunPath(node, trapDir)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, name)
}

func turnOff(t *testing.T, name string) {
	for _, node := range []string{"n1", "n2"} {
		file := trapFile(t, node, "without")
		if err := os.WriteFile(file, []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { os.Remove(file) })
	}
}

// carriers lists the units and the patches.
func carriers(t *testing.T) []string {
	turnOff(t, "")
	g, remove := newGuest(t, "generated")
	defer remove()
	g.must("check", g.name)
	units, err := os.ReadFile(trapFile(t, "n1", "units"))
	if err != nil {
		t.Fatal(err)
	}
	all := append(strings.Split(string(units), "\n"), criu.Features(cmp.Or(os.Getenv("VZCLUSTER_CRIU"), "/opt/vz/criu/bin/criu"))...)
	slices.Sort(all) // a unit and its patch may have one name
	return slices.DeleteFunc(slices.Compact(all), func(name string) bool { return slices.Contains(stateless, name) || elsewhere[name] != "" })
}

// probe is something that moves, or is refused, while nothing is turned off.
type probe struct {
	name string
	run  func(*testing.T) (outcome, string)
}

var oneMove = journeys[0][:1]

func program(args string) probe {
	return probe{"generated " + args, func(t *testing.T) (outcome, string) { return try(t, args, oneMove) }}
}

// Only one in six addresses is removed under a socket, so a program with one of each kind may have none.
var probes = []probe{
	program("1 all"), program("2 all"), program("1 address"), systemd("systemd", ""), {"a robust mutex on shared storage", tryMutex},
	// As with an init that keeps the console open beside a getty, its first holder is outside its session.
	systemd("a console with two holders", `systemctl stop console-getty
		setsid sh -c 'setsid -c tail -f /dev/null <&3 & exec sleep 1000' 3<>/dev/console >/dev/null 2>&1 &
		timeout 30 sh -c 'until grep -qsE "^[0-9]+ .tail. . ([0-9]+ ){3}[1-9]" /proc/[0-9]*/stat; do sleep 0.1; done'`),
}

func tryMutex(t *testing.T) (outcome, string) {
	return try(t, "1 robust_mutex", journeys[1], "--storage", "shared")
}

func systemd(name, script string) probe {
	return probe{name, func(t *testing.T) (outcome, string) {
		g, remove := newGuest(t, "debian-12-systemd")
		defer remove()
		g.sh("until [ -S /run/systemd/private ]; do sleep 0.1; done; systemctl is-system-running --wait")
		g.sh(script)
		return g.travel(oneMove)
	}}
}

// TestWithout turns off one unit or patch after the other. The audit or a program must notice each.
func TestWithout(t *testing.T) {
	names := strings.Split(*without, ",")
	if *without == "all" {
		names = carriers(t)
	}
	all, usual := probes, map[string]outcome{}
	for _, name := range names {
		i, why := -1, ""
		t.Run(name, func(t *testing.T) {
			turnOff(t, name)
			i = slices.IndexFunc(all, func(p probe) bool {
				var result outcome
				result, why = p.run(t)
				return result == failed || result == damaged
			})
			if i < 0 {
				t.Fatal("nothing notices its loss")
			}
			t.Logf("%s: %.300s", all[i].name, why)
		})
		if i < 0 || usual[all[i].name] != "" {
			continue
		}
		result, why := all[i].run(t)
		if usual[all[i].name] = result; result == failed || result == damaged {
			t.Fatalf("%s proves nothing, since it is %s anyway: %s", all[i].name, result, why)
		}
	}
}
