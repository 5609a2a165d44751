package rlimit

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLimitsOfGuestsDoNotFollowTheHost(t *testing.T) {
	host := func(words string) Limits { return Parse(strings.Fields(words)).fit() }
	if got := host("rlimit:nofile=1073741816 rlimit:nice=40 rlimit:rtprio=0"); got != standard {
		t.Errorf("a host that has lifted its limits gives %v", got)
	}
	a, b := host("rlimit:nproc=63345 rlimit:sigpending=63345"), host("rlimit:nproc=63300 rlimit:sigpending=63300")
	if a != b || a[unix.RLIMIT_NPROC].Hard != 32768 || a[unix.RLIMIT_SIGPENDING].Soft != 32768 {
		t.Errorf("hosts with nearly the same memory give %v and %v", a, b)
	}
	if got := host("rlimit:nofile=1000")[unix.RLIMIT_NOFILE]; got.Soft != 1000 || got.Hard != 1000 {
		t.Errorf("above the ceiling: %v", got)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(strings.Join(Here().Words(), " "))
	f.Add("criu:hold rlimit:core=0 rlimit:nproc=x rlimit:future=1")
	f.Fuzz(func(t *testing.T, words string) {
		c := Parse(strings.Fields(words))
		if again := Parse(c.Words()); again != c {
			t.Errorf("%v became %v", c, again)
		}
		for resource, l := range c.fit() {
			if l.Soft > l.Hard || l.Hard > c[resource] {
				t.Errorf("%v under a ceiling of %d", l, c[resource])
			}
		}
	})
}
