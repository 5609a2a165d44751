package guest

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// maxNames bounds what is read of one directory of a guest.
const maxNames = 20000

// systemdVersion reads the version from the name of systemd's library; 0 if it finds none.
func systemdVersion(dir string) (version int) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return 0
	}
	defer root.Close()
	list := func(dir string) []string {
		f, err := root.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0) // without that flag a FIFO would make it wait
		if err != nil {
			return nil
		}
		defer f.Close()
		names, _ := f.Readdirnames(maxNames) // what cannot be read holds no library
		return names
	}
	libs := []string{"lib"}
	for _, name := range list("usr") {
		if strings.HasPrefix(name, "lib") {
			libs = append(libs, "usr/"+name)
		}
	}
	for _, name := range list("usr/lib") {
		libs = append(libs, "usr/lib/"+name)
	}
	for _, lib := range libs {
		for _, name := range list(lib + "/systemd") {
			var v int
			if _, err := fmt.Sscanf(name, "libsystemd-shared-%d", &v); err == nil {
				version = max(version, v)
			}
		}
	}
	return version
}
