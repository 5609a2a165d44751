package carry

import (
	"cmp"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/census"
)

// GuestXattr excludes the extended attributes that belong to the host, such as security labels.
func GuestXattr(name string) bool {
	return name != "" && (name == "security.capability" || !strings.HasPrefix(name, "security."))
}

// CountXattrs counts the extended attributes of a file, without reading their values. A file that cannot be asked has none.
func CountXattrs(c *census.Counts, file string) error {
	size, _ := unix.Listxattr(file, nil)
	if err := c.AtLeast(census.AttributeNames, size); err != nil || size <= 0 {
		return err
	}
	names := make([]byte, size+4096) // more may come meanwhile
	size, _ = unix.Listxattr(file, names)
	for name := range strings.SplitSeq(string(names[:max(size, 0)]), "\x00") {
		if GuestXattr(name) {
			size, _ := unix.Getxattr(file, name, nil)
			if err := cmp.Or(c.Add(census.Attributes, 1), c.Add(census.Copied, len(name)+size)); err != nil {
				return err
			}
		}
	}
	return nil
}
