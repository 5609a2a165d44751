package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// contents joins the files that match a pattern, from the root.
func contents(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(root, pattern))
	if err != nil || len(found) == 0 {
		t.Fatalf("no file %s: %v", pattern, err)
	}
	var all strings.Builder
	for _, file := range found {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}

// captured returns the group of each match. There must be one.
func captured(t *testing.T, pattern, text string) (groups []string) {
	t.Helper()
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		groups = append(groups, m[1])
	}
	if groups == nil {
		t.Fatalf("nothing matches %s", pattern)
	}
	return groups
}

func TestReadmeListsEveryPage(t *testing.T) {
	const most = 50
	pages := files(t)[1:]
	if len(pages) > most {
		t.Errorf("%d pages, want at most %d: describe a feature on the page of its topic", len(pages), most)
	}
	_, table, _ := strings.Cut(contents(t, "README.md"), "## Documentation")
	for _, page := range pages {
		if n := strings.Count(table, "]("+page+")"); n != 1 {
			t.Errorf("the README's table links %s %d times", page, n)
		}
	}
}

func TestOperatorsPagesAreShort(t *testing.T) {
	const most = 45_000
	others := []string{"cli.md", "codes.md", "routes.md", "architecture.md", "benchmarks.md", "testing.md"} // generated, or for developers
	words := 0
	for _, page := range files(t) {
		if filepath.Dir(page) != "docs/design" && !slices.Contains(others, filepath.Base(page)) {
			text, _, _ := strings.Cut(contents(t, page), "<!-- The rest is generated")
			words += len(strings.Fields(text))
		}
	}
	if t.Logf("%d words", words); words > most {
		t.Errorf("want at most %d: delete what is said twice, or what the help says", most)
	}
}

// TestExamples fetches the README's URL, but its fixture replaces the commands that install. Those must provide the same.
func TestReadmeInstallsWhatItFetches(t *testing.T) {
	readme := contents(t, "README.md")
	address := regexp.QuoteMeta(captured(t, `vzcluster-setup init --nat-address (\S+)`, readme)[0])
	for _, want := range []string{`template build debian-13 --include nginx`, `\ncurl --fail .*http://` + address + `\n`} {
		if !regexp.MustCompile(want).MatchString(readme) {
			t.Errorf("the README lacks %s", want)
		}
	}
}

func TestGlossaryDefinesEveryCopy(t *testing.T) {
	glossary := strings.ToLower(contents(t, "docs/glossary.md"))
	kinds := captured(t, `\bFrom[A-Z]\w* += "(\w+)"`, contents(t, "pkg/cluster/*.go"))
	for _, word := range append(kinds, "temporary", "standby", "former", "retired", "restore.", "audit.", "pinned.") {
		if !strings.Contains(glossary, "**"+word+"**") {
			t.Errorf("the glossary does not define %q", word)
		}
	}
}

func TestFirstWeekHasTheDailyCommands(t *testing.T) {
	week := contents(t, "docs/first-week.md")
	help, err := helps{}.of(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range captured(t, `(?m)^  (\S+)`, captured(t, `Daily Commands:\n((?:.+\n)+)`, help)[0]) {
		if !strings.Contains(week, "\n"+program+" "+command) {
			t.Errorf("no example of %s", command)
		}
	}
	// A dead host costs a lease, so these run only once, on the other page.
	for _, command := range captured(t, `(?m)^(`+program+` node recover.*?) *(?:#|$)`, week) {
		if !strings.Contains(contents(t, "docs/failures.md"), "$ "+command+"\n") {
			t.Errorf("docs/failures.md does not run %s", command)
		}
	}
}
