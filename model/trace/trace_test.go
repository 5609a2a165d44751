package trace

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/model/migration"
)

// recorded are the lines that count of runs of e2e/sim: one migration after the other, a dump that fails, a leader that is replaced during the restore, and a target's agent
// that dies then.
func recorded(t *testing.T) map[string][]string {
	t.Helper()
	paths, err := filepath.Glob("testdata/*.log")
	if err != nil || len(paths) != 4 {
		t.Fatal(paths, err)
	}
	out := map[string][]string{}
	for _, p := range paths {
		raw, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		for l := range strings.Lines(string(raw)) {
			if _, fields, ok := parse(l); ok && (fields["migration"] != "") {
				out[p] = append(out[p], strings.TrimSuffix(l, "\n"))
			}
		}
	}
	return out
}

func check(lines []string) (Looked, error) {
	var r Run
	if err := r.Read("run", strings.NewReader(strings.Join(lines, "\n"))); err != nil {
		return Looked{}, err
	}
	return r.Check()
}

func TestRecordedRuns(t *testing.T) {
	for name, lines := range recorded(t) {
		if n, err := check(lines); err != nil || n.Migrations == 0 {
			t.Errorf("%s: %v, %v", name, n, err)
		}
	}
}

// A migration that did not happen so is refused: whichever line is missing, and whichever two of one process are swapped. That its record was closed may be
// missing, since a run may end before that. (Where an agent or a leader has died, a line may be missing for that reason; and of two failures the model allows both.)
func TestCorruptedRuns(t *testing.T) {
	lines := slices.DeleteFunc(recorded(t)["testdata/around.log"], func(l string) bool { _, fields, _ := parse(l); return fields["migration"] != "2" })
	refused := func(what, line string, lines []string) {
		t.Helper()
		if _, err := check(lines); !errors.As(err, new(*migration.RefusedError)) {
			t.Errorf("%s: %s: %v", what, line, err)
		}
	}
	for i, l := range lines {
		msg, is, _ := parse(l)
		if msg != "migration closed" {
			refused("removed", l, slices.Delete(slices.Clone(lines), i, i+1))
		}
		for j := i + 1; j < len(lines); j++ {
			if _, next, _ := parse(lines[j]); next["node"] == is["node"] {
				swapped := slices.Clone(lines)
				swapped[i], swapped[j] = swapped[j], swapped[i]
				refused("swapped with the next", l, swapped)
				break
			}
		}
	}
}

// A leader that is deposed while it stores a step does not log it. That may be the first step of a migration.
func TestFirstStepOfADeposedLeader(t *testing.T) {
	var lines []string
	for _, l := range recorded(t)["testdata/around.log"] {
		switch _, fields, _ := parse(l); {
		case fields["migration"] == "1":
			lines = append(lines, l)
		case fields["migration"] == "2" && fields["from"] != "pending":
			lines = append(lines, strings.Replace(l, "term=1", "term=2", 1))
		}
	}
	if n, err := check(lines); err != nil || n.Migrations != 2 {
		t.Errorf("%v, %v", n, err)
	}
}

// These nodes died: n1, n2, n2 again, and n3, of which only n2 lost its power, and that once. A fail-over that did not happen so is refused: a guard that
// let go, or was not there.
func TestFailovers(t *testing.T) {
	logs := map[string]string{}
	paths, err := filepath.Glob("testdata/failovers/*.log")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range paths {
		raw, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		logs[p] = string(raw)
	}
	check := func(without string) (Looked, error) {
		var r Run
		for _, p := range paths {
			if err := r.Read(p, strings.NewReader(strings.ReplaceAll(logs[p], without, ""))); err != nil {
				t.Fatal(err)
			}
		}
		return r.Check()
	}
	if n, err := check("nothing of it"); err != nil || n.Failovers != 4 {
		t.Fatalf("%v: %v", n, err)
	}
	for _, line := range []string{
		`msg=guard ctid=104 from=free to=frozen`,
		"boot=2a1504945e306d474bbb63e952185e92",
	} {
		if !slices.ContainsFunc(paths, func(p string) bool { return strings.Contains(logs[p], line) }) {
			t.Fatalf("no line has %s", line)
		}
		if n, err := check(line); err == nil {
			t.Errorf("without %s: %v", line, n)
		}
	}
}

func TestParse(t *testing.T) {
	for _, line := range []string{
		`time=2026-01-01T00:00:00Z level=INFO msg="migration phase" migration=7 reason="a \"word\" x=1" to=prepare term=3`,
		`{"time":"2026-01-01T00:00:00Z","level":"INFO","msg":"migration phase","migration":"7","reason":"a \"word\" x=1","to":"prepare","term":3}`,
		`2026/01/01 00:00:00 INFO migration phase migration=7 reason="a \"word\" x=1" to=prepare term=3`,
	} {
		msg, fields, ok := parse(line)
		if !ok || msg != "migration phase" || fields["migration"] != "7" || fields["reason"] != `a "word" x=1` || fields["to"] != "prepare" || fields["term"] != "3" {
			t.Errorf("%s: %q %v", line, msg, fields)
		}
	}
	if _, _, ok := parse(`2026/01/01 00:00:00 INFO migration steps migration=7`); ok {
		t.Error("another message counts")
	}
}
