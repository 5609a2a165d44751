package files

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Warn implements [carry.Warner]. Any program that writes to a file may remember its numbers, and nothing shows whether it does.
func (*Inodes) Warn(g *carry.Guest) (string, error) {
	if g.Container.Spec.AllowInodeChange {
		return "", nil
	}
	const shown, longestPath = 4, 80
	all, err := changing(g)
	var programs, examples []string
	var inodes, inMemory bool
	for f := range carry.While(g, all) {
		name := proc.Field(f.Process.Status, "Name")
		if f.kept.Inodes && f.kept.Device || f.isDir() || slices.Contains(programs, name) || isRuntimeFile(f) || flagsOf(f)&unix.O_ACCMODE == unix.O_RDONLY {
			continue
		}
		inodes, inMemory = inodes || !f.kept.Inodes, inMemory || !f.onVolume
		if programs = append(programs, name); len(programs) > shown {
			examples = append(examples, "more")
			break
		}
		examples = append(examples, fmt.Sprintf("%.*q by process %d (%s)", longestPath, f.Link, f.Process.PID, name))
	}
	if len(examples) == 0 {
		return "", err
	}
	change, remedy := renumbering(inodes)
	if inMemory {
		remedy = "keep such files on an image and not in a tmpfs"
	}
	return fmt.Sprintf("the %s under files that are open for writing (%s), and a program that remembers those numbers may fail afterwards: %s, %s",
		change, strings.Join(examples, ", "), remedy, acceptRemedy), err
}

// isRuntimeFile finds the kernel's files, and the pid and lock files that nearly every guest has in /run, which no layout would keep.
func isRuntimeFile(f opened) bool {
	return !f.onVolume && (strings.HasPrefix(f.Link, "/run/") || strings.HasPrefix(f.Link, "/sys/"))
}
