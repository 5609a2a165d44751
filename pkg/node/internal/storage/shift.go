package storage

import (
	"encoding/binary"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Shift moves user and group ids from one container's range into another's: in owners, ACLs and file capabilities. From and To are
// their [cluster.Container.IDBase]. The zero value changes nothing.
type Shift struct{ From, To uint32 }

func (s Shift) id(id uint32) uint32 {
	if id-s.From < cluster.IDRange {
		return id - s.From + s.To
	}
	return id
}

func (s Shift) idAt(b []byte) { binary.LittleEndian.PutUint32(b, s.id(binary.LittleEndian.Uint32(b))) }

// xattr edits a value that the kernel has validated: linux/capability.h, linux/posix_acl_xattr.h.
func (s Shift) xattr(name string, v []byte) []byte {
	const (
		capsV2, capsV3    = 20, 24 // their sizes; the third version ends with the id of the namespace's root
		aclUser, aclGroup = 2, 8
	)
	switch {
	case s.From == s.To:
	case name == "security.capability":
		if len(v) == capsV2 && s.From == 0 {
			v = append(v, 0, 0, 0, 0)
			v[3] = 3
		}
		if len(v) == capsV3 {
			s.idAt(v[capsV2:])
		}
	case strings.HasPrefix(name, "system.posix_acl_"):
		for at := 4; at+8 <= len(v); at += 8 {
			if v[at] == aclUser || v[at] == aclGroup {
				s.idAt(v[at+4:])
			}
		}
	}
	return v
}

// maxXattr is the kernel's limit for a value, and for a list of names.
const maxXattr = 64 << 10

// xattrs copies the container's own attributes. Labels and file system properties are the host's.
func (c *copier) xattrs(from, to string) error {
	n, err := unix.Listxattr(from, c.buf)
	if err == unix.EOPNOTSUPP {
		return nil
	}
	if err != nil {
		return err
	}
	for name := range strings.SplitSeq(string(c.buf[:n]), "\x00") {
		if !strings.HasPrefix(name, "user.") && !strings.HasPrefix(name, "trusted.overlay.") && !strings.HasPrefix(name, "system.posix_acl_") &&
			name != "security.capability" {
			continue
		}
		n, err := unix.Getxattr(from, name, c.buf)
		if err == nil {
			err = unix.Lsetxattr(to, name, c.ids.xattr(name, c.buf[:n]), 0)
		}
		if err != nil {
			return fmt.Errorf("attribute %q: %w", name, err)
		}
	}
	return nil
}
