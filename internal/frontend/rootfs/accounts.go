package rootfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// GNU tar writes the users and groups in an ACL by the names that they have where it runs.

// MaxAccounts is the size up to which a passwd or group file is read, in bytes.
const MaxAccounts = 16 << 20

// account is a user or a group.
type account struct {
	Name  string
	Group bool
}

// database has the IDs of accounts.
type database map[account]uint32

// The accounts that have the same ID on each Debian, and so on each Proxmox host: Debian Policy, section 9.2.2, and the package base-passwd.
const (
	debianUsers = "root::0 daemon::1 bin::2 sys::3 sync::4 games::5 man::6 lp::7 mail::8 news::9 uucp::10 proxy::13 www-data::33 backup::34 " +
		"list::38 irc::39 nobody::65534"
	debianGroups = "root::0 daemon::1 bin::2 sys::3 adm::4 tty::5 disk::6 lp::7 mail::8 news::9 uucp::10 man::12 proxy::13 kmem::15 dialout::20 " +
		"fax::21 voice::22 cdrom::24 floppy::25 tape::26 sudo::27 audio::29 dip::30 www-data::33 backup::34 operator::37 list::38 irc::39 src::40 " +
		"shadow::42 utmp::43 video::44 sasl::45 plugdev::46 staff::50 games::60 users::100 nogroup::65534"
)

func parseDatabase(passwd, group string) database {
	d := database{}
	for isGroup, text := range map[bool]string{false: passwd, true: group} {
		for _, line := range slices.Backward(strings.Split(text, "\n")) { // the first one counts
			if fields := strings.SplitN(strings.TrimSpace(line), ":", 4); len(fields) > 2 {
				if id, err := strconv.ParseUint(fields[2], 10, 32); err == nil {
					d[account{fields[0], isGroup}] = uint32(id)
				}
			}
		}
	}
	return d
}

func (d database) id(name string, group bool) (uint32, bool) {
	id, ok := d[account{name, group}]
	return id, ok
}

// newNames is for a first pass over an archive, which learns the names of its owners and notes whether ACLs have others.
func newNames() *names {
	n := &names{}
	n.index.Admit = n.admit
	n.accounts.Guess = func(string, bool) (uint32, bool) {
		n.unknown = true
		return fstree.Nobody, true
	}
	return n
}

// resolveAccounts finds the IDs of those for the later passes.
func (r *reader) resolveAccounts() error {
	if !r.names.unknown {
		return nil
	}
	host, guess := parseDatabase(r.Passwd, r.Group), func(string, bool) (id uint32, where string) { return 0, "" }
	if len(host) == 0 && r.Layout == Vzdump {
		host = parseDatabase(strings.ReplaceAll(debianUsers, " ", "\n"), strings.ReplaceAll(debianGroups, " ", "\n"))
	} else if len(host) == 0 {
		var err error
		if guess, err = r.guesser(); err != nil {
			return err
		}
	}
	owners, missing := r.names.accounts, ""
	r.Accounts = database{}
	r.names.accounts = tarfile.Accounts{Guess: func(name string, group bool) (id uint32, ok bool) {
		for _, lookUp := range []func(string, bool) (uint32, bool){database(r.Accounts).id, owners.Owner, host.id} {
			if id, ok = lookUp(name, group); ok {
				r.Accounts[account{strings.Clone(name), group}] = id
				return id, true
			}
		}
		id, where := guess(name, group)
		if where == "" {
			missing = name
			return 0, false
		}
		r.Accounts[account{strings.Clone(name), group}] = id
		r.warn("ACLs name %.100q without an ID; it is taken to be %d, as %s", name, id, where)
		return id, true
	}}
	err := r.walk(func(*fstree.Entry) error {
		if len(r.Accounts) > maxNamed {
			return fmt.Errorf("its ACLs name more than %d users and groups without an ID; create it with tar --xattrs --xattrs-include='*'", maxNamed)
		}
		return nil
	})
	if refused, ok := errors.AsType[*tarfile.EntryError](err); ok && missing != "" && (r.Layout == Vzdump || r.Passwd+r.Group != "") {
		return fmt.Errorf("the ACL of %s names %.100q, whose ID only the host that made the archive knows; "+
			"give its /etc/passwd and /etc/group with --host-passwd and --host-group, or import with --from", fstree.Quote(refused.Name), missing)
	}
	return err
}

// guesser looks names up in the root's own database, and else in this machine's. Either may be wrong.
func (r *reader) guesser() (func(name string, group bool) (id uint32, where string), error) {
	var texts [2]string
	for i, name := range []string{"etc/passwd", "etc/group"} {
		text, err := r.read(r.Prefix+name, MaxAccounts)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		texts[i] = string(text)
	}
	own := parseDatabase(texts[0], texts[1])
	return func(name string, group bool) (uint32, string) {
		if id, ok := own.id(name, group); ok {
			return id, "in the root"
		}
		if id, err := strconv.ParseUint(localID(name, group), 10, 32); err == nil {
			return uint32(id), "on this machine"
		}
		return 0, ""
	}, nil
}

func localID(name string, group bool) string {
	if group {
		if g, err := user.LookupGroup(name); err == nil {
			return g.Gid
		}
	} else if u, err := user.Lookup(name); err == nil {
		return u.Uid
	}
	return ""
}
