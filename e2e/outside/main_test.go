package outside

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const template = "debian-13-outside"

var (
	c       *harness.Cluster
	least   = flag.Int("moves", 1, "repeat the parts of a suite until its guest has moved so often")
	standby = flag.Bool("standby", false, "move with twins. All files are then the guest's own: programs in a bind mount rule twins out")
)

func TestMain(m *testing.M) {
	harness.Suite{Lab: lab.Config{Name: fmt.Sprint("outside", os.Getpid()), Masters: 1, Nodes: 3, Unlike: true}}.Main(m, &c)
}

// split imports the template without its libraries and data, and returns the arguments of create that mount those. Each move reads all of a guest's
// own files, and would spend most of its time on them.
func split(t *testing.T) (args []string) {
	if *standby {
		c.Run(t, t.Context(), "template", "import", strings.ToLower(t.Name()), filepath.Join(harness.TemplateDir(), template+".tar"))
		return []string{"--ostemplate", strings.ToLower(t.Name())}
	}
	shared, own := t.TempDir(), filepath.Join(t.TempDir(), "own.tar")
	const script = `tar -xf "$0" --numeric-owner -C "$1"; tar -cf "$2" --numeric-owner -C "$1" --exclude './usr/lib/*' --exclude './usr/share/*' .`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script, filepath.Join(harness.TemplateDir(), template+".tar"), shared, own).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.Run(t, t.Context(), "template", "import", strings.ToLower(t.Name()), own)
	for _, dir := range []string{"/usr/lib", "/usr/share"} {
		args = append(args, "--bind", shared+dir+":"+dir+":ro,shared")
	}
	return append(args, "--ostemplate", strings.ToLower(t.Name()))
}

// A suite is run part by part, each time in both guests at once.
type suite struct {
	parts []string
	cpus  string
	// script runs the part $1 as an ordinary user, in an empty directory.
	script string
	// results reads the outcome of each test from that directory, to which the script's output has gone as "log".
	results func(t *testing.T, g guest, dir string) map[string]string
}

type guest string

const workDir = "/home/user/work"

var guests int

func create(t *testing.T, node string, args []string) guest {
	guests++
	name := fmt.Sprint("guest", guests)
	t.Cleanup(func() {
		c.Run(t, context.Background(), "stop", name, "--fast")
		c.Run(t, context.Background(), "destroy", name, "--yes")
	})
	c.Run(t, t.Context(), append([]string{"create", name, "--on", node, "--ipadd", fmt.Sprintf("10.77.1.%d/16", guests), "--hostname", "localhost",
		"--layout", "image", "--diskspace", "3G", "--ram", "2G", "--start"}, args...)...)
	return guest(name)
}

func (g guest) sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	return strings.TrimSpace(c.Run(t, t.Context(), append([]string{"exec", string(g), "--", "sh", "-ec", script, "sh"}, args...)...))
}

// start runs a part again and again, each time in a new directory, until [guest.stop].
func (g guest) start(t *testing.T, script, part string) {
	const repeat = `for n in $(seq 10000); do
			install -d -o user $n; cd $n
			HOME=/home/user LANG=C.UTF-8 setpriv --reuid user --regid user --init-groups sh -c "exec >log 2>&1; $0" sh "$1"
			echo $? >status; cd ..; test -e /stop && break
		done; : >/ended`
	g.sh(t, `rm -rf `+workDir+` /stop /ended; mkdir `+workDir+`; cd `+workDir+`; setsid sh -c "$@" </dev/null >/dev/null 2>&1 &`, repeat, script, part)
}

// stop lets the present run be the last.
func (g guest) stop(t *testing.T) { g.sh(t, ": >/stop") }

func (g guest) ended(t *testing.T) bool { return g.sh(t, "test -e /ended || echo runs") == "" }

// mover takes a guest back and forth, and counts.
type mover struct {
	guest
	at, to   string
	moves    int            // while a part ran
	twinned  int            // of those
	refusals map[string]int // by reason
}

var (
	refusalText = regexp.MustCompile(`(?:cannot be moved live|arm \d+): (.*?): |(it has more than .*?): |(the estimated downtime is .*?);`)
	// waitedText is of a blocker that the freeze has found, and has waited for in vain while the guest ran on.
	waitedText = regexp.MustCompile(`freeze \d+: (process \d+ \(.*?\) .*?|it has .*?): `)
	numbers    = regexp.MustCompile(`\d+`)
)

func (m *mover) move(t *testing.T) (moved, twinned bool) {
	r, err := c.CLI(t.Context(), "migrate", string(m.guest), "--to", m.to, fmt.Sprint("--standby=", *standby))
	harness.Check(t, err)
	var history []cluster.Migration
	harness.Check(t, c.JSON(t.Context(), &history, "history", string(m.guest)))
	last := slices.MaxFunc(history, func(a, b cluster.Migration) int { return a.Created.Compare(b.Created) })
	reached := func(stage string) bool {
		return slices.ContainsFunc(last.From.Stages, func(s cluster.StageTime) bool { return s.Stage == stage })
	}
	frozen := reached("freeze")
	refusal := refusalText.FindStringSubmatch(last.Reason)
	switch {
	case r.Code == 0 && cluster.Live(last.Mode):
		m.at, m.to = m.to, m.at
	case last.Phase == cluster.PhaseFailed && !frozen && refusal != nil:
		m.refusals[numbers.ReplaceAllString(strings.Join(refusal[1:], ""), "N")]++
	case last.Phase == cluster.PhaseFailed && !reached("dump") && waitedText.MatchString(last.Reason):
		m.refusals["at the freeze: "+numbers.ReplaceAllString(waitedText.FindStringSubmatch(last.Reason)[1], "N")]++
	case last.Phase == cluster.PhaseFailed:
		t.Errorf("a move has failed (frozen: %v): %s", frozen, last.Reason)
	default:
		t.Fatalf("%+v", r)
	}
	return r.Code == 0, last.Stats.Twins > 0
}

func (s suite) run(t *testing.T) {
	args := append(split(t), "--cpus", s.cpus)
	m, still := &mover{guest: create(t, "n1", args), at: "n1", to: "n2", refusals: map[string]int{}}, create(t, "n3", args)
	compared := 0
	for before := -1; m.moves < *least && m.moves > before && !t.Failed(); {
		before = m.moves
		for _, part := range s.parts {
			if before > 0 && m.moves >= *least { // each has run once
				break
			}
			t.Run(part, func(t *testing.T) { compared += s.compare(t, m, still, part) })
		}
	}
	refused := 0
	for _, why := range slices.Sorted(maps.Keys(m.refusals)) {
		fmt.Printf("%s: refused %d times: %s\n", t.Name(), m.refusals[why], why)
		refused += m.refusals[why]
	}
	fmt.Printf("%s: %d results compared, %d moves, %d with twins, %d refused\n", t.Name(), compared, m.moves, m.twinned, refused)
	if *standby && m.twinned == 0 {
		t.Error("no move has used twins")
	}
	if m.moves < *least {
		t.Errorf("%d moves, want %d", m.moves, *least)
	}
}

// compare runs one part, and returns the number of results that it has compared.
func (s suite) compare(t *testing.T, m *mover, still guest, part string) (compared int) {
	still.start(t, s.script, part)
	still.stop(t)
	m.start(t, s.script, part)
	before, attempts := m.moves, max(2, *least/len(s.parts))
	for n := 1; ; n++ {
		moved, twinned := m.move(t)
		if m.ended(t) { // it may have been idle at the freeze
			break
		}
		if moved {
			m.moves++
		}
		if moved && twinned {
			m.twinned++
		}
		if n == attempts {
			if m.stop(t); m.sh(t, "for i in $(seq 10); do test -e /ended && exit; sleep 0.1; done; echo runs") == "" { // it needs no further move
				break
			}
		}
	}
	harness.Await(t, t.Context(), "the guest that stays", func() error {
		if !still.ended(t) {
			return fmt.Errorf("%s still runs", part)
		}
		return nil
	})
	results := func(g guest, dir string) map[string]string {
		all := s.results(t, g, dir)
		all["exit code"] = g.sh(t, "cat $1/status", dir)
		return all
	}
	want := results(still, workDir+"/1")
	if !slices.Contains(slices.Collect(maps.Values(want)), passed) {
		t.Fatalf("nothing passes even without moves:\n%s", still.sh(t, "tail -n 30 "+workDir+"/1/log"))
	}
	for _, dir := range strings.Fields(m.sh(t, "echo "+workDir+"/*")) {
		got := results(m.guest, dir)
		all := maps.Clone(got)
		maps.Copy(all, want)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if firstLine(got[name]) != firstLine(want[name]) {
				t.Errorf("%s\nwith moves: %s\nwithout: %s", name, got[name], want[name])
			}
		}
		compared += len(want) - 1
	}
	t.Logf("%d results, %d moves; without moves the exit code is %s", compared, m.moves-before, want["exit code"])
	return compared
}

// passed is the result of a test that has passed. Of any other the first line is compared, and the rest explains it.
const passed = "passed"

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}
