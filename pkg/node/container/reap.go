package container

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/opencontainers/runc/libcontainer/system"
	"golang.org/x/sys/unix"
)

// reapFailedExec collects the helpers that libcontainer leaves behind as this process's children when an exec fails halfway, as it can
// while a container shuts down. An init cannot finish exiting while its pid namespace has a zombie.
func reapFailedExec() {
	for pause := time.Millisecond; pause < endLimit; pause *= 4 { // they may still be exiting
		time.Sleep(pause)
		lists, _ := filepath.Glob("/proc/self/task/*/children")
		for _, list := range lists {
			children, _ := os.ReadFile(list)
			for _, child := range strings.Fields(string(children)) {
				pid, _ := strconv.Atoi(child)
				if st, err := system.Stat(pid); err == nil && st.State == system.Zombie && (st.Name == "runc:[1:CHILD]" || st.Name == "runc:[2:INIT]") {
					_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil)
				}
			}
		}
	}
}
