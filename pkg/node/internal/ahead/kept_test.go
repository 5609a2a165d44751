package ahead

import (
	"encoding/binary"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fown"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/regfile"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestListSurvivesAndDamageShows(t *testing.T) {
	want := kept{List{7: {{ID: 7}, {ID: 9, Args: &[5]uint64{1, 2, 1 << 63, 4, 5}}}, 8: {{ID: 8}}}, [][2]uint32{{firstFileID + 1, firstFileID}}}
	b := want.encode()
	if got, err := decodeKept(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	for n := range b {
		if _, err := decodeKept(b[:n]); err == nil {
			t.Errorf("%d of %d bytes are taken", n, len(b))
		}
	}
	if none, err := Kept(t.TempDir()); err != nil || len(none) > 0 {
		t.Errorf("an ordinary dump has kept %v, %v", none, err)
	}
}

func TestExpand(t *testing.T) {
	images, sleepers, out := t.TempDir(), t.TempDir(), t.TempDir()
	zero, id := new(uint32), proto.Uint32(firstFileID)
	null, err := proto.Marshal(&fdinfo.FileEntry{Type: fdinfo.FdTypes_REG.Enum(), Id: id, Reg: &regfile.RegFileEntry{
		Id: id, Flags: zero, Pos: new(uint64), Name: new("/dev/null"), Fown: &fown.FownEntry{Uid: zero, Euid: zero, Signum: zero, PidType: zero, Pid: zero},
	}})
	must(t, err)
	files := append(binary.LittleEndian.AppendUint32([]byte("head"), uint32(len(null))), null...)
	k := kept{List{7: {{ID: 7}, {ID: 9}}}, [][2]uint32{{firstFileID + 1, firstFileID}}}
	must(t, os.WriteFile(filepath.Join(images, "files.img"), files, 0o600))
	must(t, os.WriteFile(filepath.Join(images, KeptImage), k.encode(), 0o600))
	own := []string{"core-7.img", "core-9.img", "fs-7.img", "ids-7.img", "mm-7.img", "pagemap-7.img"}
	for _, name := range append(own, "core-8.img") {
		must(t, os.WriteFile(filepath.Join(sleepers, name), nil, 0o600))
	}
	must(t, Expand(images, sleepers, out))
	got := map[string]bool{}
	entries, _ := os.ReadDir(out)
	for _, e := range entries {
		got[e.Name()] = true
	}
	if names, want := slices.Sorted(maps.Keys(got)), slices.Sorted(slices.Values(append(own, "files.img"))); !slices.Equal(names, want) {
		t.Errorf("got %v, want %v", names, want)
	}
	img, err := criuimg.Open(filepath.Join(out, "files.img"), &fdinfo.FileEntry{})
	must(t, err)
	if e := img.Entries; len(e) != 2 || e[1].GetId() != firstFileID+1 || e[1].GetReg().GetId() != firstFileID+1 || e[1].GetReg().GetName() != "/dev/null" {
		t.Errorf("its files are %v", e)
	}
	if now, _ := os.ReadFile(filepath.Join(images, "files.img")); !slices.Equal(now, files) {
		t.Error("the dump was changed")
	}
	must(t, os.Remove(filepath.Join(sleepers, "mm-7.img")))
	if Expand(images, sleepers, t.TempDir()) == nil {
		t.Error("a missing image is not noticed")
	}
}

func TestWhichFilesAreDumped(t *testing.T) {
	const original, alike, shared, locked, pipe, polled = 1, 2, 3, 4, 5, 6
	all := map[kernel.ID]*openFile{}
	for file, references := range map[kernel.ID]int{original: 1, alike: 2, shared: 2, locked: 2, pipe: 2, polled: 1} {
		all[file] = &openFile{id: uint32(file), OpenFile: kernel.OpenFile{References: references, Locked: file == locked}}
	}
	holding := func(pid int, files ...kernel.ID) *sleeper {
		p := &sleeper{Process: &asleep.Process{Host: pid}, polls: slices.Contains(files, polled)}
		for fd, file := range files {
			p.descriptors = append(p.descriptors, descriptor{File: asleep.File{FD: fd, Stateless: file != pipe}, open: all[file]})
		}
		return p
	}
	list, copies := choose([]*sleeper{holding(10, original, alike, shared, locked, pipe), holding(11, alike, locked, pipe), holding(12, polled)})
	want := appendWords(nil, 10, -1, 0, 10, 0, original, 10, 2, shared, 10, 3, locked, 10, 4, pipe, 11, -1, 0, 11, 1, locked, 12, -1, 0, 12, 0, polled)
	if !slices.Equal(list, want) || !slices.Equal(copies, [][2]uint32{{alike, original}}) {
		t.Errorf("dumped %v, want %v; copies %v", list, want, copies)
	}
}
