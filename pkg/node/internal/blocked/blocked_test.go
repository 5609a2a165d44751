package blocked

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestParse(t *testing.T) {
	p, ok := parsePosition("7 0x10 0x1 0x3e8 0x0 0x0 0x0 0x7ffc0 0x4010\n")
	if want := (position{7, [6]uint64{16, 1, 1000}, 0x7ffc0, 0x4010}); !ok || p != want {
		t.Errorf("%+v, %t", p, ok)
	}
	for _, line := range []string{"running\n", "-1 0x7ffc0 0x4010\n", ""} {
		if _, ok := parsePosition(line); ok {
			t.Errorf("%q counts as a call", line)
		}
	}
	s := parseSchedule("a: b (1, #threads: 1)\nse.exec_start   :  1500.250000\nnr_voluntary_switches  :  9\nnr_involuntary_switches : 2\n")
	if s != (schedule{1500250 * time.Microsecond, 9}) {
		t.Errorf("%+v", s)
	}
}

func TestCompletedCallIsNotRepeated(t *testing.T) {
	c := call{position: position{ip: 0x4010}, reported: unix.SYS_WRITE}
	for result, want := range map[int64]bool{interrupted: true, restartBlock: true, 0: false, 4: false, -int64(unix.EAGAIN): false} {
		if got := c.matches(userCS, unix.SYS_WRITE, uint64(result), 0x4010); got != want {
			t.Errorf("result %d: restarted %t", result, got)
		}
	}
}

func FuzzProc(f *testing.F) {
	f.Add("230 0x1 0x0 0x10 0x20 0x0 0x0 0x7ffc0 0x4010")
	f.Add("se.exec_start : 1.5\nSigPnd:\t01\n")
	f.Fuzz(func(t *testing.T, text string) {
		parseSchedule(text)
		signalled(text)
		p, _ := parsePosition(text)
		if to, ok := timeoutOf(p.nr, p.args); ok && to.form != asIs && p.args[to.arg] == 0 {
			t.Errorf("a missing timeout of %+v would be shortened", p)
		}
	})
}
