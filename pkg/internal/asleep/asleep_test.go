package asleep

import "testing"

func TestNothingIsRememberedOfOneThatHasRun(t *testing.T) {
	sleeps, loads := true, 0
	p := &Process{Host: 7, Sleeps: func() bool { return sleeps }}
	load := func() (int, error) { loads++; return loads, nil }
	Add(p)
	for range 2 {
		if n, _ := Remember(Of(7), "key", load); n != 1 {
			t.Errorf("asleep, it was read %d times", n)
		}
	}
	sleeps = false
	if Of(7) != nil {
		t.Error("it has run unnoticed")
	}
	sleeps = true
	if n, _ := Remember(p, "key", load); n != 2 || Of(7) != nil {
		t.Error("it counts as asleep again")
	}
}
