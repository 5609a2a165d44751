package tarfile

import (
	"archive/tar"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

const (
	paxXattr           = "SCHILY.xattr."     // the value as it is
	paxLibarchiveXattr = "LIBARCHIVE.xattr." // the name as in a URL, the value in base64
	paxNFS4ACL         = "SCHILY.acl.ace"
)

// textACLs are the records that hold an ACL as text, by the attribute that each stands for.
var textACLs = map[string]string{fstree.AccessACL: "SCHILY.acl.access", fstree.DefaultACL: "SCHILY.acl.default"}

// A PAX key ends at the first '='. GNU tar escapes it in this way.
var (
	escapeKey   = strings.NewReplacer("%", "%25", "=", "%3D")
	unescapeKey = strings.NewReplacer("%25", "%", "%3D", "=")
)

// attributes reads the extended attributes among an entry's records, also those that no container keeps.
func (d *Decoder) attributes(e *fstree.Entry, pax map[string]string) (err error) {
	if len(pax) == 0 {
		return nil
	}
	unreadable := func(err error) error {
		if d.Unreadable == nil {
			return err
		}
		d.Unreadable(&fstree.Error{Path: e.Path, Err: err})
		e.Mode &^= 0o77 // the ACL may have kept anybody out
		return nil
	}
	found := map[string][]byte{}
	for key, value := range pax {
		if name, ok := strings.CutPrefix(key, paxLibarchiveXattr); ok {
			plain, nameErr := url.PathUnescape(name)
			if found[plain], err = base64.RawStdEncoding.DecodeString(strings.TrimRight(value, "=")); cmp.Or(nameErr, err) != nil {
				return fmt.Errorf("malformed attribute %.300q", name)
			}
			d.Foreign = d.Foreign || name != plain || pax[paxXattr+name] != string(found[plain])
		} else if name, ok := strings.CutPrefix(key, paxXattr); ok {
			if _, twice := pax[paxLibarchiveXattr+name]; !twice {
				found[unescapeKey.Replace(name)] = []byte(value)
			}
		}
	}
	if pax[paxNFS4ACL] != "" {
		if err := unreadable(errors.New("it has an NFSv4 ACL, which Linux file systems cannot store; create the archive without ACLs")); err != nil {
			return err
		}
	}
	for name, key := range textACLs {
		if pax[key] == "" || found[name] != nil {
			continue
		}
		acl, err := parseACL(pax[key], d.Accounts)
		if err != nil {
			if err := unreadable(fmt.Errorf("its ACL: %w", err)); err != nil {
				return err
			}
			continue
		}
		const sameAsMode = 3 // entries
		if len(acl) > sameAsMode || name == fstree.DefaultACL && len(acl) > 0 {
			found[name], d.Foreign = fstree.EncodeACL(acl), true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		e.Xattrs = append(e.Xattrs, fstree.Xattr{Name: name, Value: found[name]})
	}
	return nil
}

// aclTags has the tag of an entry without a name, and with one.
var aclTags = map[string][2]uint16{
	"user": {fstree.ACLOwner, fstree.ACLUser}, "group": {fstree.ACLOwningGroup, fstree.ACLGroup}, "mask": {fstree.ACLMask}, "other": {fstree.ACLOther},
	"u": {fstree.ACLOwner, fstree.ACLUser}, "g": {fstree.ACLOwningGroup, fstree.ACLGroup}, "m": {fstree.ACLMask}, "o": {fstree.ACLOther},
}

// parseACL reads the text of acl(5): "TAG:NAME:PERMISSIONS", to which star and bsdtar add ":ID".
func parseACL(text string, accounts *Accounts) (acl []fstree.ACLEntry, err error) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for item := range strings.SplitSeq(line, ",") {
			if item = strings.TrimPrefix(strings.TrimSpace(item), "default:"); item == "" {
				continue
			}
			e, err := parseACLEntry(item, accounts)
			if err != nil {
				return nil, err
			}
			acl = append(acl, e)
		}
	}
	has := func(tags ...uint16) bool {
		return slices.ContainsFunc(acl, func(e fstree.ACLEntry) bool { return slices.Contains(tags, e.Tag) })
	}
	if len(acl) > 0 && (!has(fstree.ACLOwner) || !has(fstree.ACLOwningGroup) || !has(fstree.ACLOther) || has(fstree.ACLUser, fstree.ACLGroup) && !has(fstree.ACLMask)) {
		return nil, errors.New("it is incomplete")
	}
	slices.SortStableFunc(acl, func(a, b fstree.ACLEntry) int { return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID)) }) // as the kernel asks
	return acl, nil
}

func parseACLEntry(item string, accounts *Accounts) (e fstree.ACLEntry, err error) {
	fields := strings.Split(item, ":")
	tags, known := aclTags[fields[0]]
	if len(fields) == 2 && tags[1] == 0 { // "mask:rwx"
		fields = []string{fields[0], "", fields[1]}
	}
	if !known || len(fields) < 3 || len(fields) > 4 || strings.Trim(fields[2], "rwx-") != "" || fields[1] != "" && tags[1] == 0 {
		return e, fmt.Errorf("malformed entry %.100q", item)
	}
	for bit, letter := range "xwr" {
		if strings.ContainsRune(fields[2], letter) {
			e.Perm |= 1 << bit
		}
	}
	if e.Tag = tags[0]; fields[1] == "" {
		return e, nil
	}
	e.Tag = tags[1]
	who := fields[1]
	if len(fields) == 4 {
		who = fields[3]
	}
	if id, err := strconv.ParseUint(who, 10, 32); err == nil {
		e.ID = uint32(id)
		return e, nil
	}
	e.ID, err = accounts.id(account{e.Tag == fstree.ACLGroup, who})
	return e, err
}

// Accounts knows the IDs of users and groups, which GNU tar does not write into an ACL. The zero value knows none.
type Accounts struct {
	// Guess, which may be nil, is asked for a name that no owner in the archive has had so far.
	Guess func(name string, group bool) (id uint32, ok bool)

	ids map[account]uint32
}

type account struct {
	group bool
	name  string
}

// maxAccounts bounds the memory that an archive can take.
const maxAccounts = 1 << 18

func (a *Accounts) add(who account, id uint32) {
	if a.ids == nil {
		a.ids = map[account]uint32{}
	}
	if _, known := a.ids[who]; !known && who.name != "" && len(who.name) <= fstree.MaxName && len(a.ids) < maxAccounts {
		a.ids[account{who.group, strings.Clone(who.name)}] = id
	}
}

// learn takes an entry's owner. Its names come from the same database as those in ACLs.
func (a *Accounts) learn(h *tar.Header) {
	a.add(account{false, h.Uname}, uint32(h.Uid))
	a.add(account{true, h.Gname}, uint32(h.Gid))
}

// Owner returns the ID of a name that an owner in the archive has had.
func (a *Accounts) Owner(name string, group bool) (uint32, bool) {
	id, known := a.ids[account{group, name}]
	return id, known
}

func (a *Accounts) id(who account) (uint32, error) {
	if id, known := a.ids[who]; known {
		return id, nil
	}
	if a.Guess != nil {
		if id, ok := a.Guess(who.name, who.group); ok {
			return id, nil
		}
	}
	return 0, fmt.Errorf("it names %.100q, whose ID is not in the archive; create the archive with tar --xattrs --xattrs-include='*'", who.name)
}
