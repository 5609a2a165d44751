package tartree

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	paxXattr   = "SCHILY.xattr."
	xattrCaps  = "security.capability"
	accessACL  = "system.posix_acl_access"
	defaultACL = "system.posix_acl_default"

	nobody = 65534
)

// A PAX key ends at the first '='. GNU tar escapes it in this way.
var (
	escapeKey   = strings.NewReplacer("%", "%25", "=", "%3D")
	unescapeKey = strings.NewReplacer("%25", "%", "%3D", "=")
)

// unshift returns a host ID as the container sees it.
func unshift(id, base uint32) uint32 {
	switch {
	case base == 0:
		return id
	case id < base || id-base >= cluster.IDRange:
		return nobody
	}
	return id - base
}

// attributes returns the extended attributes that belong to the container, as PAX records.
func (p *packer) attributes(fd int) (map[string]string, error) {
	n, err := unix.Flistxattr(fd, p.buf)
	if errors.Is(err, unix.ENOTSUP) || err == nil && n == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list attributes: %w", err)
	}
	records := map[string]string{}
	for name := range strings.SplitSeq(string(p.buf[:n]), "\x00") {
		if !strings.HasPrefix(name, "user.") && name != xattrCaps && name != accessACL && name != defaultACL {
			continue
		}
		n, err := unix.Fgetxattr(fd, name, p.buf)
		if err != nil {
			return nil, fmt.Errorf("attribute %s: %w", name, err)
		}
		value := p.buf[:n]
		switch name {
		case xattrCaps:
			value = unshiftCaps(value, p.opt.IDBase)
		case accessACL, defaultACL:
			unshiftACL(value, p.opt.IDBase)
		}
		records[paxXattr+escapeKey.Replace(name)] = string(value)
	}
	return records, nil
}

// unshiftCaps edits a struct vfs_ns_cap_data, which ends with the ID of the root that it counts for. Capabilities of the container's own root
// become revision 2, which has no such ID.
func unshiftCaps(v []byte, base uint32) []byte {
	const revisionByte, rootID = 3, 20
	if len(v) != rootID+4 || v[revisionByte] != 3 {
		return v
	}
	id := unshift(binary.LittleEndian.Uint32(v[rootID:]), base)
	if id != 0 {
		return binary.LittleEndian.AppendUint32(v[:rootID], id)
	}
	v[revisionByte] = 2
	return v[:rootID]
}

// unshiftACL edits the named users and groups of an ACL: after a version, entries of a tag, permissions and an ID.
func unshiftACL(v []byte, base uint32) {
	const header, entry, user, group = 4, 8, 0x02, 0x08
	for e := range slices.Chunk(v[min(header, len(v)):], entry) {
		if len(e) == entry && (e[0] == user || e[0] == group) {
			binary.LittleEndian.PutUint32(e[4:], unshift(binary.LittleEndian.Uint32(e[4:]), base))
		}
	}
}
