package lazypages

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/memtest"
)

func (m *moved) storeMiB() int64 {
	var st unix.Stat_t
	if err := unix.Stat(m.store.Path(), &st); err != nil {
		m.t.Fatal(err)
	}
	return st.Blocks >> 11
}

// The store is whole for as long as it may be restored from again. Then it shrinks, under forks, moved mappings and dying fillers.
func TestLowMemoryRestore(t *testing.T) {
	m := freeze(t, 100)
	m.store.SetLowMemory()
	whole := m.storeMiB()
	k, err := m.restore(nil)
	if err != nil {
		t.Fatal(err)
	}
	m.ask(memtest.OrderAll)
	k.Stop()
	m.end(k)
	if err := m.store.Verify(); err != nil {
		t.Fatalf("after an abort: %v", err)
	}

	m.Give(memtest.OrderShuffle)
	answered := m.Orders.Load()
	if k, err = m.restore(nil); err != nil {
		t.Fatal(err)
	}
	m.until("it has answered", func() bool { return m.Orders.Load() > answered })
	m.Give(memtest.OrderFork)
	if err := AllowReclaim(m.dir); err != nil {
		t.Fatal(err)
	}
	m.until("the store shrinks", func() bool { return m.storeMiB() < whole*3/4 })
	if filler := child(k.Pid()); filler != 0 {
		_ = unix.Kill(filler, unix.SIGKILL)
	}
	select {
	case <-k.Ended():
	case <-time.After(time.Minute):
		t.Fatal("its memory is not completed")
	}
	if !Lost(m.config().Record) { // the filler may have died with an event in its hands
		m.until("it has forked", func() bool { return m.Orders.Load() > answered+1 })
		m.ask(memtest.OrderAll)
		if left := m.storeMiB(); left > whole/4 {
			t.Errorf("%d of %d MiB are left in the store", left, whole)
		}
	}
	m.right()
}
