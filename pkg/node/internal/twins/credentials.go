package twins

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/creds"
	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/seccomp"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// A twin changes its credentials by itself, so it can get none that its original could not.

// credentials are those that /proc/PID/status shows, with the container's ids.
type credentials struct {
	uids, gids                                           [4]uint32 // real, effective, saved, for files
	groups                                               string    // an array of gid_t
	inheritable, permitted, effective, bounding, ambient uint64
	noNewPrivileges                                      bool
}

// takeCredentials leaves the fields that are not among them.
func takeCredentials(e *creds.CredsEntry) credentials {
	set := func(halves []uint32) (all uint64) {
		for i, half := range halves {
			all |= uint64(half) << (32 * i)
		}
		return all
	}
	c := credentials{
		uids: [...]uint32{e.GetUid(), e.GetEuid(), e.GetSuid(), e.GetFsuid()}, gids: [...]uint32{e.GetGid(), e.GetEgid(), e.GetSgid(), e.GetFsgid()},
		groups: groupList(e.Groups), inheritable: set(e.CapInh), permitted: set(e.CapPrm), effective: set(e.CapEff), bounding: set(e.CapBnd),
	}
	for i, half := range criuimg.TakeNumbers(e, fieldAmbient) {
		c.ambient |= half << (32 * i)
	}
	flag, _ := criuimg.TakeNumber(e, fieldNoNewPrivileges)
	c.noNewPrivileges = flag != 0
	e.Uid, e.Euid, e.Suid, e.Fsuid, e.Gid, e.Egid, e.Sgid, e.Fsgid = nil, nil, nil, nil, nil, nil, nil, nil
	e.Groups, e.CapInh, e.CapPrm, e.CapEff, e.CapBnd, e.Secbits = nil, nil, nil, nil, nil, nil
	return c
}

func groupList(ids []uint32) (list string) {
	for _, id := range slices.Sorted(slices.Values(ids)) {
		list += string(inject.Bytes(&id))
	}
	return list
}

func (u *Update) readCredentials(host int) (c credentials, err error) {
	status, err := proc.Read(host, "task/"+strconv.Itoa(host)+"/status")
	ids := func(field string) (all []uint32) {
		for text := range strings.FieldsSeq(proc.Field(status, field)) {
			id, _ := strconv.ParseUint(text, 10, 32) // the kernel prints numbers
			all = append(all, uint32(id)-u.guest.IDBase())
		}
		return all
	}
	c = credentials{
		groups: groupList(ids("Groups")), inheritable: proc.Mask(status, "CapInh"), permitted: proc.Mask(status, "CapPrm"), effective: proc.Mask(status, "CapEff"),
		bounding: proc.Mask(status, "CapBnd"), ambient: proc.Mask(status, "CapAmb"), noNewPrivileges: proc.Field(status, "NoNewPrivs") == "1",
	}
	copy(c.uids[:], ids("Uid"))
	copy(c.gids[:], ids("Gid"))
	return c, err
}

func (u *Update) compareCredentials(c *change, id int, was *creds.CredsEntry, now *criu_core.ThreadCoreEntry, filters []*seccomp.SeccompFilter) error {
	if was == nil || now.Creds == nil {
		return errors.New("its images are of an unknown kind")
	}
	if !proto.Equal(was, now.Creds) {
		a, b := proto.CloneOf(was), proto.CloneOf(now.Creds)
		if x, y := takeCredentials(a), takeCredentials(b); !c.execs && y.permitted&^x.permitted != 0 {
			return errors.New("it has gained a capability")
		}
		if err := differ(a, b); err != nil {
			return err
		}
	} else if !c.fresh() && len(filters) == 0 && c.before(id).ThreadCore.GetPdeathSig() == now.GetPdeathSig() {
		return nil
	}
	c.finally = append(c.finally, func(t *inject.Task) error { return u.becomeOriginal(c, t, id, filters) })
	return nil
}

// becomeOriginal gives a thread its last credentials, and what the kernel resets with a change of them.
func (u *Update) becomeOriginal(c *change, t *inject.Task, id int, filters []*seccomp.SeccompFilter) error {
	t, core := t.Thread(u.thread(c.twin, id)), c.now.thread(id).ThreadCore
	if err := u.setCredentials(t, c.twin.hosts[id], core.Creds, filters); err != nil {
		return fmt.Errorf("credentials of %s: %w", c.now.name(), err)
	}
	return errors.Join(t.Do(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, int(core.GetPdeathSig())), setDumpable(t, c.now))
}

// useCapabilities makes all that a twin is permitted effective, for now. Its original may have been root for a moment.
func (u *Update) useCapabilities(c *change, t *inject.Task) error {
	has, err := u.readCredentials(t.Host)
	if err != nil || has.effective == has.permitted {
		return err
	}
	c.twin.disturbed = true
	return setCapabilities(t, has.permitted, has.permitted, has.inheritable)
}

func setCapabilities(t *inject.Task, effective, permitted, inheritable uint64) error {
	sets := [6]uint32{uint32(effective), uint32(permitted), uint32(inheritable), uint32(effective >> 32), uint32(permitted >> 32), uint32(inheritable >> 32)}
	return t.Do(unix.SYS_CAPSET, inject.Bytes(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}), inject.Bytes(&sets))
}

// setDumpable does as a restore: no call gives the mode in which only root may dump.
func setDumpable(t *inject.Task, p *process) error {
	if has, err := t.Call(unix.SYS_PRCTL, unix.PR_GET_DUMPABLE); err != nil || has == int(p.mm.GetDumpable()) {
		return err
	}
	return t.Do(unix.SYS_PRCTL, unix.PR_SET_DUMPABLE, int(p.mm.GetDumpable()&1))
}

// setCredentials installs filters while the thread still may. In the end it asks the kernel what the thread has.
func (u *Update) setCredentials(t *inject.Task, host int, entry *creds.CredsEntry, filters []*seccomp.SeccompFilter) error {
	want := takeCredentials(proto.CloneOf(entry))
	has, err := u.readCredentials(host)
	do := func(needed bool, number uintptr, args ...any) {
		if needed && err == nil {
			err = t.Do(number, args...)
		}
	}
	capset := func(effective, permitted uint64) {
		if err == nil {
			err = setCapabilities(t, effective, permitted, want.inheritable)
		}
	}
	secure, failed := t.Call(unix.SYS_PRCTL, unix.PR_GET_SECUREBITS)
	if err = errors.Join(err, failed); err != nil || has == want && secure == int(entry.GetSecbits()) && len(filters) == 0 {
		return err
	}
	const keepCapabilities = 1 << 4
	capset(has.permitted, has.permitted)
	for drop := has.bounding &^ want.bounding; drop != 0; drop &= drop - 1 {
		do(true, unix.SYS_PRCTL, unix.PR_CAPBSET_DROP, bits.TrailingZeros64(drop))
	}
	do(has.groups != want.groups, unix.SYS_SETGROUPS, len(want.groups)/4, []byte(want.groups))
	do(has.gids != want.gids, unix.SYS_SETRESGID, int(want.gids[0]), int(want.gids[1]), int(want.gids[2]))
	do(has.gids != want.gids, unix.SYS_SETFSGID, int(want.gids[3]))
	if has.uids != want.uids {
		do(secure&keepCapabilities == 0, unix.SYS_PRCTL, unix.PR_SET_KEEPCAPS, 1)
		secure |= keepCapabilities
		do(true, unix.SYS_SETRESUID, int(want.uids[0]), int(want.uids[1]), int(want.uids[2]))
		capset(has.permitted, has.permitted)
		do(true, unix.SYS_SETFSUID, int(want.uids[3]))
	}
	do(has.ambient != 0, unix.SYS_PRCTL, unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0)
	for raise := want.ambient; raise != 0; raise &= raise - 1 {
		do(true, unix.SYS_PRCTL, unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, bits.TrailingZeros64(raise), 0, 0)
	}
	other := secure ^ int(entry.GetSecbits())
	do(other == keepCapabilities, unix.SYS_PRCTL, unix.PR_SET_KEEPCAPS, int(entry.GetSecbits()&keepCapabilities)/keepCapabilities)
	do(other&^keepCapabilities != 0, unix.SYS_PRCTL, unix.PR_SET_SECUREBITS, int(entry.GetSecbits()))
	do(want.noNewPrivileges, unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	for _, f := range filters {
		if err == nil {
			err = t.WithCopy(f.Filter, func(at int) error {
				return t.Do(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, int(f.GetFlags()), inject.Bytes(&[2]uint64{uint64(len(f.Filter) / unix.SizeofSockFilter), uint64(at)}))
			})
		}
	}
	if capset(want.effective, want.permitted); err != nil {
		return err
	}
	if has, err = u.readCredentials(host); err == nil && has != want {
		err = fmt.Errorf("it has %+v instead of %+v", has, want)
	}
	return err
}
