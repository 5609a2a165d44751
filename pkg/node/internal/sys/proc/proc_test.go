package proc

import (
	"os"
	"slices"
	"strings"
	"testing"
)

const (
	details = "Anonymous:             4 kB\nSwap:  8 kB\nSwapPss: 8 kB\n"
	smaps   = "00001000-00005000 rw-s 00002000 fe:00 17        /a  b (deleted)\n" + details + "a000-b000 r-xp 00000000 00:00 0 \n"
)

func TestMappings(t *testing.T) {
	want := []Mapping{{0x1000, 0x5000, 0x2000, "rw-s", "fe:00", "17", "/a  b (deleted)", details}, {0xa000, 0xb000, 0, "r-xp", "00:00", "0", "", ""}}
	got := slices.Collect(parseMappings(smaps))
	if !slices.Equal(got, want) || Bytes(got[0].Details, "Anonymous", "Swap") != 12<<10 || got[0].Link() != "map_files/1000-5000" {
		t.Errorf("%+v", got)
	}
}

func TestStat(t *testing.T) {
	if s, err := ReadStat(os.Getpid()); err != nil || s.Parent != os.Getppid() || s.Start == 0 {
		t.Errorf("%+v, %v", s, err)
	}
	if s, err := parseStat("7 (a) b) S" + strings.Repeat(" 0", 35) + " 3 0 0\n"); err != nil || s != (Stat{State: "S", CPU: 3}) {
		t.Errorf("%+v, %v", s, err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(smaps)
	f.Add("7 (a) S 1\nNSpid:\t7\t1\n")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parseStat(text)
		IDs(text)
		for m := range parseMappings(text) {
			_ = m.Shared()
			if !strings.Contains(text, m.Path) || !strings.Contains(text, m.Details) {
				t.Errorf("%+v", m)
			}
		}
	})
}
