package fstree

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
)

// Nobody is the ID that a container sees for one outside of its range.
const Nobody = 65534

// The kernel's formats: linux/posix_acl_xattr.h, linux/capability.h.
const (
	ACLOwner, ACLUser, ACLOwningGroup, ACLGroup, ACLMask, ACLOther = 0x01, 0x02, 0x04, 0x08, 0x10, 0x20

	aclVersion, aclHeader, aclEntry = 2, 4, 8
	capsRevision, capsV2, capsV3    = 3, 20, 24 // the byte with the revision, and two sizes: the third ends with the ID of the root that it is for
)

// ACLEntry is one entry of a POSIX ACL.
type ACLEntry struct {
	Tag, Perm uint16
	ID        uint32 // of a named user or group
}

func (e ACLEntry) named() bool { return e.Tag == ACLUser || e.Tag == ACLGroup }

// ParseACL reads the value of an ACL's attribute.
func ParseACL(v []byte) (acl []ACLEntry, err error) {
	if len(v) < aclHeader || (len(v)-aclHeader)%aclEntry != 0 || binary.LittleEndian.Uint32(v) != aclVersion {
		return nil, errors.New("malformed access control list")
	}
	for e := range slices.Chunk(v[aclHeader:], aclEntry) {
		acl = append(acl, ACLEntry{binary.LittleEndian.Uint16(e), binary.LittleEndian.Uint16(e[2:]), binary.LittleEndian.Uint32(e[4:])})
	}
	return acl, nil
}

// EncodeACL is the reverse of [ParseACL].
func EncodeACL(acl []ACLEntry) []byte {
	v := binary.LittleEndian.AppendUint32(nil, aclVersion)
	for _, e := range acl {
		if !e.named() {
			e.ID = math.MaxUint32
		}
		v = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16(v, e.Tag), e.Perm), e.ID)
	}
	return v
}

// IDRange is the user and group IDs of a container, as its host sees them.
type IDRange struct {
	Base  uint32
	Count uint32 // 0: all from Base on
}

// Has tells whether an ID is in the range.
func (r IDRange) Has(id uint32) bool {
	return id >= r.Base && id != math.MaxUint32 && (r.Count == 0 || id-r.Base < r.Count)
}

// CheckPowers refuses a file that would give who runs it the rights of an ID outside of the range.
func (r IDRange) CheckPowers(mode, uid, gid uint32, xattrs []Xattr) error {
	const setUID, setGID = 0o4000, 0o2010 // without execution by the group, the bit is about locking
	if mode&setUID != 0 && !r.Has(uid) || mode&setGID == setGID && !r.Has(gid) {
		return fmt.Errorf("it is set-uid or set-gid for %d:%d, which is outside of the container's IDs; change its owner or mode on the host", uid, gid)
	}
	for _, x := range xattrs {
		if root, err := capsRoot(x.Value); x.Name == Capabilities && (err != nil || !r.Has(root)) {
			return errors.New("its capabilities are not the container's; remove them on the host, and set them inside")
		}
	}
	return nil
}

// capsRoot returns the ID of the root user for whose namespace file capabilities count.
func capsRoot(v []byte) (uint32, error) {
	switch {
	case len(v) == capsV2 && v[capsRevision] == 2:
		return 0, nil
	case len(v) == capsV3 && v[capsRevision] == 3:
		return binary.LittleEndian.Uint32(v[capsV2:]), nil
	}
	return 0, errors.New("malformed file capabilities")
}

// Shift moves IDs into another range: in owners, ACLs and file capabilities. The zero value changes nothing.
type Shift struct {
	From IDRange
	To   uint32
	// Map, if not nil, takes the place of From and To.
	Map func(id uint32, group bool) uint32
	// Outside decides on an ID that is not in From; where tells what has it. nil keeps the ID.
	Outside func(id uint32, where string) (uint32, error)
}

// What has an ID, for [Shift.Outside].
const (
	InOwner        = "owner"
	InACL          = "ACL entry"
	InCapabilities = "root of its capabilities"
)

func (s Shift) id(id uint32, group bool, where string) (uint32, error) {
	switch {
	case s.Map != nil:
		return s.Map(id, group), nil
	case s.From.Has(id):
		return id - s.From.Base + s.To, nil
	case s.Outside == nil:
		return id, nil
	}
	return s.Outside(id, where)
}

// Apply changes the IDs of an entry.
func (s Shift) Apply(e *Entry) (err error) {
	if e.UID, err = s.id(e.UID, false, InOwner); err == nil {
		e.GID, err = s.id(e.GID, true, InOwner)
	}
	for i := 0; err == nil && i < len(e.Xattrs); i++ {
		switch x := &e.Xattrs[i]; x.Name {
		case AccessACL, DefaultACL:
			x.Value, err = s.acl(x.Value)
		case Capabilities:
			x.Value, err = s.capabilities(x.Value)
		}
	}
	return err
}

func (s Shift) acl(v []byte) ([]byte, error) {
	acl, err := ParseACL(v)
	for i := 0; err == nil && i < len(acl); i++ {
		if acl[i].named() {
			acl[i].ID, err = s.id(acl[i].ID, acl[i].Tag == ACLGroup, InACL)
		}
	}
	return EncodeACL(acl), err
}

func (s Shift) capabilities(v []byte) ([]byte, error) {
	root, err := capsRoot(v)
	if err != nil {
		return nil, err
	}
	if root == 0 {
		root = s.To // those of the host's root count in every namespace
	} else if root, err = s.id(root, false, InCapabilities); err != nil {
		return nil, err
	}
	out := slices.Clone(v[:capsV2])
	if out[capsRevision] = 2; root != 0 {
		out[capsRevision] = 3
		out = binary.LittleEndian.AppendUint32(out, root)
	}
	return out, nil
}
