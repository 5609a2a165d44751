package fstree

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// The attributes that hold user and group IDs.
const (
	AccessACL    = "system.posix_acl_access"
	DefaultACL   = "system.posix_acl_default" // what new files in a directory begin with
	Capabilities = "security.capability"
)

const (
	// MaxXattrs is how many bytes of names and values one file may have.
	MaxXattrs = 512 << 10
	// maxXattr is the kernel's limit for a value, and for a list of names.
	maxXattr = 64 << 10
)

// Xattr is an extended attribute.
type Xattr struct {
	Name  string
	Value []byte
}

// hostXattrs begin the names that a host's security modules and file systems keep for themselves.
var hostXattrs = []string{
	"security.selinux", "security.apparmor", "security.SMACK64", "security.ima", "security.evm",
	"trusted.SGI_", "trusted.glusterfs.", "trusted.gfid", "trusted.overlay.", // what an overlay does not make anew is listed in Carried
}

// Carried tells whether an attribute belongs to a container's file, and not to its host. Only a privileged container can set or read others than
// user attributes, ACLs and capabilities.
func Carried(name string, privileged bool) bool {
	switch name {
	case AccessACL, DefaultACL, Capabilities, "trusted.overlay.opaque", "trusted.overlay.whiteout", "trusted.overlay.whiteouts":
		return true
	case "trusted.overlay.metacopy", "trusted.overlay.redirect":
		return privileged
	}
	switch space, _, _ := strings.Cut(name, "."); {
	case len(name) > MaxName || len(name) <= len(space)+1 || strings.IndexByte(name, 0) >= 0:
		return false
	case space == "trusted" || space == "security":
		return privileged && !slices.ContainsFunc(hostXattrs, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	default:
		return space == "user"
	}
}

// Attributes reads and writes the attributes that are [Carried]. One goroutine uses it at a time.
type Attributes struct {
	Privileged bool

	names, value []byte
}

// List returns the names that a file has, in order.
func (a *Attributes) List(f File) (names []string, err error) {
	if a.names == nil {
		a.names = make([]byte, 1024)
	}
	n, err := f.listxattr(a.names)
	if err == unix.ERANGE {
		a.names = make([]byte, maxXattr)
		n, err = f.listxattr(a.names)
	}
	if err == unix.ENOTSUP || err == nil && n == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list attributes: %w", err)
	}
	for name := range strings.SplitSeq(string(a.names[:n]), "\x00") {
		if Carried(name, a.Privileged) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// Read returns the attributes of a file.
func (a *Attributes) Read(f File) (all []Xattr, err error) {
	names, err := a.List(f)
	if len(names) > 0 && a.value == nil {
		a.value = make([]byte, maxXattr)
	}
	total := 0
	for _, name := range names {
		n, err := f.getxattr(name, a.value)
		if errors.Is(err, errNoXattr) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("attribute %q: %w", name, err)
		}
		if total += len(name) + n; total > MaxXattrs {
			return nil, errTooManyXattrs
		}
		all = append(all, Xattr{name, slices.Clone(a.value[:n])})
	}
	return all, err
}

var errTooManyXattrs = fmt.Errorf("more than %d KiB of extended attributes; remove some", MaxXattrs>>10)
