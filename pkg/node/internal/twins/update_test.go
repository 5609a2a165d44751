package twins

import (
	"strings"
	"testing"

	core_x86 "github.com/checkpoint-restore/go-criu/v7/crit/images/core-x86"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/creds"
	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/eventfd"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fs"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/mm"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/pstree"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// A later CRIU may add fields and images. None of them may pass for equal.
func TestUnknownDifferencesAreMisfits(t *testing.T) {
	const unknown = 1999
	with := func(m proto.Message) { criuimg.AddNumber(m, unknown, 1) }
	core := func() *criu_core.CoreEntry {
		return &criu_core.CoreEntry{
			Tc: &criu_core.TaskCoreEntry{}, ThreadCore: &criu_core.ThreadCoreEntry{Creds: &creds.CredsEntry{}}, ThreadInfo: &core_x86.ThreadInfoX86{}, Ids: &criu_core.TaskKobjIdsEntry{},
		}
	}
	settings := func(u *Update, now *criu_core.CoreEntry) error {
		of := func(core *criu_core.CoreEntry) *process {
			return &process{pid: 1, threads: []thread{{1, core}}, fs: &fs.FsEntry{CwdId: new(uint32(1)), RootId: new(uint32(1))}}
		}
		u.early.files[1], u.last.files[1] = &fdinfo.FileEntry{}, &fdinfo.FileEntry{}
		return u.compareSettings(&change{entry: &pstree.PstreeEntry{Pid: new(uint32(1))}, was: of(core()), now: of(now)})
	}
	file := func(id uint32) *fdinfo.FileEntry {
		return &fdinfo.FileEntry{Type: fdinfo.FdTypes_EVENTFD.Enum(), Id: &id, Efd: &eventfd.EventfdFileEntry{Id: &id}}
	}
	for name, compare := range map[string]func(u *Update, change bool) error{
		"task_core_entry": func(u *Update, change bool) error {
			now := core()
			if now.Tc.BlkSigset = proto.Uint64(1); change {
				with(now.Tc)
			}
			return settings(u, now)
		},
		"thread_core_entry": func(u *Update, change bool) error {
			now := core()
			if criuimg.AddNumber(now.ThreadCore, fieldRobustFirst, 1); change {
				with(now.ThreadCore)
			}
			return settings(u, now)
		},
		"mm_entry": func(_ *Update, change bool) error {
			now := &mm.MmEntry{MmBrk: proto.Uint64(1)}
			if change {
				with(now)
			}
			return differ(layout(&mm.MmEntry{}), layout(now))
		},
		"eventfd_file_entry": func(u *Update, change bool) error {
			if u.early.files[1], u.last.files[2] = file(1), file(2); change {
				with(u.last.files[2].Efd)
			}
			u.pair(1, 2)
			return u.unfit[2]
		},
		"unknown kind": func(u *Update, change bool) error {
			u.last.files[2] = file(2)
			if u.last.files[2].Efd.Flags = new(uint32); change {
				with(u.last.files[2].Efd)
			}
			return u.planFile(2)
		},
		"creds_entry": func(u *Update, change bool) error {
			now := core()
			if now.ThreadCore.Creds.Uid = new(uint32(5)); change {
				with(now.ThreadCore.Creds)
			}
			return settings(u, now)
		},
		"later.img": func(u *Update, change bool) error {
			if change {
				u.last.rest["later.img"] = []byte("x")
			}
			return u.compareRest()
		},
	} {
		for _, change := range []bool{false, true} {
			empty := func() *dump { return &dump{files: map[uint32]*fdinfo.FileEntry{}, rest: map[string][]byte{}} }
			err := compare(&Update{Set: &Set{early: empty()}, last: empty(), fileChanges: newFileChanges()}, change)
			if (err != nil) != change || change && !strings.Contains(err.Error(), name) {
				t.Errorf("%s, changed: %v: %v", name, change, err)
			}
		}
	}
}
