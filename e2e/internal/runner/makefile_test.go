package main

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A benchmark that finds a program in bin/ without building it measures older code, and nothing says so.
func TestBenchmarksBuildWhatTheyMeasure(t *testing.T) {
	const root = "../../.."
	makefile, err := os.ReadFile(root + "/Makefile")
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"--dry-run", "--no-print-directory", "-C", root}
	for _, m := range regexp.MustCompile(`(?m)^(bench-[a-z-]+):`).FindAllSubmatch(makefile, -1) {
		args = append(args, string(m[1]))
	}
	out, err := exec.CommandContext(t.Context(), "make", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("make: %v: %s", err, out)
	}
	runs := regexp.MustCompile(`(?m)^scripts/deps.sh (.*)\n(bin/\S+).*`).FindAllStringSubmatch(string(out), -1)
	if len(runs) == 0 {
		t.Fatalf("no benchmark in:\n%s", out)
	}
	for _, run := range runs {
		for _, program := range []string{run[2], "bin/vzmaster", "bin/vznode", "bin/vzctl-cluster"} {
			if !slices.Contains(strings.Fields(run[1]), program) {
				t.Errorf("%s is not built for:\n%s", program, run[0])
			}
		}
	}
}

func TestVersionUpgradesEarlierPackages(t *testing.T) {
	number, err := os.ReadFile("../../../VERSION")
	if err != nil || !regexp.MustCompile(`^\d+\.\d+\.\d+\n$`).Match(number) {
		t.Fatalf("VERSION has %q: %v", number, err)
	}
	out, err := exec.CommandContext(t.Context(), "../../../scripts/version.sh").Output()
	version := strings.TrimSpace(string(out))
	if first, _, _ := strings.Cut(version, "+"); err != nil || first+"\n" != string(number) {
		t.Fatalf("the version is %q: %v", version, err)
	}
	const unnumbered = "0~20991231.235959.ffffffff" // packages of store format 5 and earlier
	if out, err := exec.CommandContext(t.Context(), "dpkg", "--compare-versions", version, "gt", unnumbered).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%s is no upgrade of %s: %v: %s", version, unnumbered, err, out)
	}
}
