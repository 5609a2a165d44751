package guest

import (
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Bounds of what is read of a guest.
const (
	maxNames   = 20000 // of one directory
	maxProgram = 16 << 20
)

// systemdVersion tells the version of the program init in the directory dir; 0 if it cannot.
func systemdVersion(dir, init string) (version int) {
	_ = guestfs.Within(dir, 0, func(root *guestfs.Root) error {
		if version = libraryVersion(root, init); version == 0 { // before version 231 there was no library
			version = firstNumber(greeting, root.PeekUpTo(init, maxProgram))
		}
		return nil
	})
	return version
}

var (
	greeting = regexp.MustCompile(`systemd (\d{1,4}) running in `) // its first line in the log
	library  = regexp.MustCompile(`libsystemd-shared-(\d{1,4})`)
)

func firstNumber(pattern *regexp.Regexp, text string) (n int) {
	if m := pattern.FindStringSubmatch(text); m != nil {
		n, _ = strconv.Atoi(m[1]) // four digits
	}
	return n
}

// runningVersion tells the version of the library that a process has mapped; 0 if it has none.
func runningVersion(pid int) int {
	maps, _ := proc.Read(pid, "maps") // it has ended
	return firstNumber(library, maps)
}

// libraryVersion reads the version from the name of systemd's library; 0 if it finds none.
func libraryVersion(root *guestfs.Root, init string) (version int) {
	list := func(dir string) []string { return root.ListUpTo(dir, maxNames) }
	// NixOS has a link to its systemd beside init.
	libs := append([]string{"/lib", filepath.Dir(root.Resolve(init)) + "/systemd/lib"}, root.Glob("/usr/lib*")...)
	for _, name := range list("/usr/lib") {
		libs = append(libs, "/usr/lib/"+name)
	}
	for _, lib := range libs {
		for _, name := range list(lib + "/systemd") {
			version = max(version, firstNumber(library, name))
		}
	}
	return version
}
