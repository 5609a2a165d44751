package unpack

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// Source yields the entries of an archive, as a [tar.Reader] does.
type Source interface {
	Next() (*tar.Header, error)
	io.Reader
}

// Entries is [Unpack] for an archive that the caller reads, such as a backup.
func Entries(ctx context.Context, from Source, dir string, o Options) error {
	o.MaxEntries = cmp.Or(o.MaxEntries, fstree.MaxEntries)
	return inProcess(ctx, dir, o, false, child.Streams{Feed: func(w io.Writer) error { return relay(w, from) }})
}

// entryWorth is the input, in bytes, for whose CPU time an entry can be made.
const entryWorth = 256

// unusedID is one that no account has: -1 in 16 bits.
const unusedID = 65535

// unpacker decides what of an archive a container gets.
type unpacker struct {
	opt      Options
	template bool
}

func (u *unpacker) run(ctx context.Context, from Source, dir string) error {
	opt := fstree.WriteOptions{Owner: u.opt.IDBase}
	in := tarfile.NewDecoder(from, &fstree.Index{Max: int(u.opt.MaxEntries)})
	in.Removals = u.opt.Merged
	var unknown []string // names in the ACLs of the present entry
	if u.opt.Omitted != nil {
		opt.Unsupported, in.Unreadable = u.opt.Omitted.Add, u.opt.Omitted.Add
		in.Accounts.Guess = func(name string, _ bool) (uint32, bool) {
			unknown = append(unknown, name)
			return unusedID, true
		}
	}
	trees, err := openTrees(ctx, dir, u.opt, opt)
	if err != nil {
		return err
	}
	defer trees.close()
	for ctx.Err() == nil {
		e, err := in.Next()
		if err == io.EOF {
			return trees.finish()
		}
		if refused := new(tarfile.EntryError); errors.As(err, &refused) {
			return &EntryError{refused.Name, refused.Err}
		}
		if err != nil {
			return err
		}
		if len(unknown) > 0 {
			u.opt.Omitted.Add(&fstree.Error{Path: e.Path, Err: fmt.Errorf("its ACL names %.100q without an ID", unknown[0])})
			unknown = nil
		}
		child.Earn(entryWorth)
		wanted, err := u.admit(e)
		if err == nil && wanted {
			err = trees.add(ctx, e)
		}
		if errors.Is(err, ErrTooManyEntries) {
			return err
		}
		if err != nil {
			return &EntryError{cmp.Or(e.Path.Text(), "."), err}
		}
	}
	return ctx.Err()
}

// admit makes an entry the container's.
func (u *unpacker) admit(e *fstree.Entry) (wanted bool, err error) {
	if e.IsDevice() {
		err := fstree.CheckDevice(e.Mode, e.Major, e.Minor)
		if fstree.HostDevice(e.Path) && (u.template || err != nil) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	e.Xattrs = slices.DeleteFunc(e.Xattrs, func(x fstree.Xattr) bool { return !fstree.Carried(x.Name, u.opt.Privileged) })
	outside := func(id uint32, where string) (uint32, error) {
		err := fmt.Errorf("%s %d is outside of the container's ids", where, id)
		if where == fstree.InOwner || u.opt.Omitted == nil {
			return 0, err
		}
		u.opt.Omitted.Add(&fstree.Error{Path: e.Path, Err: err})
		return u.opt.IDBase + unusedID, nil
	}
	return true, fstree.Shift{From: fstree.IDRange{Count: u.opt.IDRange}, To: u.opt.IDBase, Outside: outside}.Apply(e)
}

// Omissions collects the attributes that a root has not got.
type Omissions struct {
	count int
	first []*fstree.Error
}

// Add notes one.
func (o *Omissions) Add(e *fstree.Error) {
	const named = 3
	if o.count++; len(o.first) < named {
		o.first = append(o.first, e)
	}
}

// String names the first few; it is empty if there are none.
func (o *Omissions) String() string {
	if o.count == 0 {
		return ""
	}
	text := fmt.Sprintf("%d ACLs, capabilities or other attributes were left out", o.count)
	for _, e := range o.first {
		text += "; " + e.Error()
	}
	return text
}
