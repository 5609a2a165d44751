package cluster

import (
	"fmt"
	"path"
	"strings"
	"unicode"
	"unicode/utf8"
)

const maxPath = 255 // bytes

// runtimeMounts are the directories of a container that the runtime or the guest's init mounts.
var runtimeMounts = []string{"/proc", "/sys", "/dev", "/run/host", "/run/systemd"}

// inside tells whether the clean path p is dir or lies in it.
func inside(p, dir string) bool { return p == dir || dir == "/" || strings.HasPrefix(p, dir+"/") }

// trimSlash drops the slash that a shell's completion appends.
func trimSlash(p string) string {
	if len(p) > 1 {
		return strings.TrimSuffix(p, "/")
	}
	return p
}

// validatePath refuses the separators of the parameters' text too, so that every value can be written as one.
func validatePath(what, p, example string) error {
	switch {
	case !path.IsAbs(p) || path.Clean(p) != p:
		return &InvalidError{what, p, "not an absolute path without '.', '..' and '//'", "for example " + example}
	case len(p) > maxPath || !utf8.ValidString(p) || strings.ContainsFunc(p, unicode.IsControl) || strings.ContainsAny(p, `,:\`):
		return &InvalidError{what, p, fmt.Sprintf("longer than %d bytes, or with a comma, colon, backslash or control character", maxPath), "use another path"}
	}
	return nil
}

// ValidateMountPoint checks where a volume or a bind mount appears in a container.
func ValidateMountPoint(p string) error {
	if err := validatePath("mount point", p, "/data"); err != nil {
		return err
	}
	for _, dir := range runtimeMounts {
		if inside(p, dir) || inside(dir, p) {
			return &InvalidError{"mount point", p, "it overlaps the container's " + dir, "choose another directory, such as /data"}
		}
	}
	return nil
}

func (s Spec) checkOverlap() error {
	var points []string
	for _, v := range s.Volumes {
		if v.MountPoint != "" {
			points = append(points, v.MountPoint)
		}
	}
	for _, b := range s.Binds {
		points = append(points, b.MountPoint)
	}
	for i, p := range points {
		for _, other := range points[:i] {
			if inside(p, other) || inside(other, p) {
				return &InvalidError{"mount point", p, "it overlaps the mount at " + other, "choose directories of which neither contains the other"}
			}
		}
	}
	return nil
}
