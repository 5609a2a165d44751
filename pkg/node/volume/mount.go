package volume

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/vzcluster/vzcluster/internal/durable"
)

// OpenMounted is [Open], but never initializes a bare mount point. marker is a local file that records that this node has used the storage before.
func OpenMounted(path, node, marker string) (*Storage, error) {
	if err := CheckMounted(path, marker); err != nil {
		return nil, err
	}
	s, err := Open(path, node)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(marker); errors.Is(err, fs.ErrNotExist) {
		if err := durable.Mark(marker); err != nil {
			return nil, fmt.Errorf("shared storage %s: %w", path, err)
		}
	}
	return s, nil
}

// CheckMounted fails if path has no storage id although marker exists, or lies on a file system of /etc/fstab that is not mounted. It changes nothing.
func CheckMounted(path, marker string) error {
	if _, err := os.Stat(path); err != nil {
		return fmt.Errorf("shared storage: %w", err)
	}
	if _, err := os.Stat(filepath.Join(path, idFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(marker); err == nil {
		return fmt.Errorf("shared storage %s was in use and now has no id: mount it, or run 'vznode init-storage %[1]s' if it is new", path)
	}
	fstab, _ := os.ReadFile("/etc/fstab") // optional
	return checkFstab(string(fstab), path)
}

func checkFstab(fstab, path string) error {
	for line := range strings.Lines(fstab) {
		f := strings.Fields(line)
		if len(f) < 2 || strings.HasPrefix(f[0], "#") {
			continue
		}
		point := filepath.Clean(strings.ReplaceAll(f[1], `\040`, " "))
		if !strings.HasPrefix(filepath.Clean(path)+"/", point+"/") {
			continue
		}
		if mounted, err := mountinfo.Mounted(point); err == nil && !mounted {
			return fmt.Errorf("shared storage %s: %s is in /etc/fstab but not mounted; mount it", path, point)
		}
	}
	return nil
}
