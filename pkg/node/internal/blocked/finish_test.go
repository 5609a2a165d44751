package blocked

import (
	"debug/elf"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

func TestFinishCodeIsItsSource(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("the code is for x86-64")
	}
	object := filepath.Join(t.TempDir(), "finish.o")
	if out, err := exec.Command("gcc", "-c", "-o", object, "testdata/finish.S").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	f, err := elf.Open(object)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if code, err := f.Section(".text").Data(); err != nil || string(code) != finishCode {
		t.Errorf("finishCode should be %+q (%v)", code, err)
	}
	symbols, err := f.Symbols()
	offsets := map[string]uint64{}
	for _, s := range symbols {
		offsets[s.Name] = s.Value
	}
	if offsets["resume"] != finishResume || offsets["returned"] != finishReturned {
		t.Errorf("the offsets are %#x (%v)", offsets, err)
	}
}

func TestRoomBehindCode(t *testing.T) {
	const at = 0x2000 + finishStart
	code := func(offset, size uint64) elf.Prog64 {
		return elf.Prog64{Type: uint32(elf.PT_LOAD), Flags: uint32(elf.PF_R | elf.PF_X), Off: offset, Memsz: size}
	}
	for _, c := range []struct {
		name     string
		segments []elf.Prog64
		want     bool
	}{
		{"just enough", []elf.Prog64{code(0x1000, at-0x1000)}, true},
		{"a byte too few", []elf.Prog64{code(0x1000, at-0x1000+1)}, false},
		{"not its last page", []elf.Prog64{code(0x1000, 0x1000)}, false},
		{"more code follows", []elf.Prog64{code(0x1000, 0x1100), code(0x2ff0, 0x100)}, false},
		{"no code", nil, false},
	} {
		if got := behindCode(c.segments, at); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
