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
