// Skips reads the events of 'go test -json', and fails if a test was skipped that allowed.txt does not list.
package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/vzcluster/vzcluster/"

//go:embed allowed.txt
var allowed string

func main() {
	skips, err := unexpected(os.Stdin, allowed)
	if len(skips) > 0 {
		err = errors.Join(err, fmt.Errorf("skipped, and not listed in scripts/skips/allowed.txt:\n%s", strings.Join(skips, "\n")))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

type rule struct {
	pkg, message string
	tests        *regexp.Regexp
}

func parseRules(list string) (rules []rule, err error) {
	for line := range strings.Lines(list) {
		f := strings.Fields(line)
		if len(f) == 0 || strings.HasPrefix(f[0], "#") {
			continue
		}
		if len(f) < 3 {
			return nil, fmt.Errorf("allowed.txt: %q: want a package, tests and a message", line)
		}
		tests, err := regexp.Compile("^(?:" + f[1] + ")$")
		if err != nil {
			return nil, fmt.Errorf("allowed.txt: %w", err)
		}
		rules = append(rules, rule{module + f[0], strings.Join(f[2:], " "), tests})
	}
	return rules, nil
}

// unexpected lists the skipped tests that no rule allows, each with the last thing that it said.
func unexpected(events io.Reader, list string) (skips []string, err error) {
	rules, err := parseRules(list)
	if err != nil {
		return nil, err
	}
	said := map[[2]string]string{}
	for in := json.NewDecoder(events); ; {
		var e struct{ Action, Package, Test, Output string }
		if err := in.Decode(&e); err == io.EOF {
			return skips, nil
		} else if err != nil {
			return skips, fmt.Errorf("read the test events: %w", err)
		}
		test, line := [2]string{e.Package, e.Test}, strings.TrimSpace(e.Output)
		allows := func(r rule) bool {
			return r.pkg == e.Package && r.tests.MatchString(e.Test) && strings.HasSuffix(said[test], r.message)
		}
		switch {
		case e.Test == "": // a package is "skipped" if it has no tests
		case line != "" && !strings.HasPrefix(line, "--- ") && !strings.HasPrefix(line, "=== "):
			said[test] = line
		case e.Action == "skip" && !slices.ContainsFunc(rules, allows):
			skips = append(skips, fmt.Sprintf("  %s %s: %s", strings.TrimPrefix(e.Package, module), e.Test, said[test]))
		}
	}
}
