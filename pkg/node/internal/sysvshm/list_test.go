package sysvshm

import (
	"strings"
	"testing"
)

const table = `       key      shmid perms                  size  cpid  lpid nattch   uid   gid  cuid  cgid      atime      dtime      ctime    rss   swap
        -5      32769  1600              20971620    71    72      3   100   101   102   103 1700000003 1700000002 1700000001   4096      0
`

func TestParse(t *testing.T) {
	want := Segment{-5, 32769, 20971620, 71, 72, 3, 102, 103, 1700000003, 1700000002, 1700000001}
	if got := parse(table); len(got) != 1 || got[32769] != want {
		t.Errorf("%+v", got)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(table)
	f.Fuzz(func(t *testing.T, text string) {
		if got := parse(text); len(got) > strings.Count(text, "\n")+1 {
			t.Errorf("more segments than lines: %+v", got)
		}
	})
}
