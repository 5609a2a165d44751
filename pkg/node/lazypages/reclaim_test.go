package lazypages

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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
	m.killBetweenEvents(child(k.Pid()))
	select {
	case <-k.Ended():
	case <-time.After(time.Minute):
		t.Fatal("its memory is not completed")
	}
	if Lost(m.config().Record) {
		t.Fatal("its memory is lost, though the filler died with no event in progress")
	}
	m.until("it has forked", func() bool { return m.Orders.Load() > answered+1 })
	m.ask(memtest.OrderAll)
	if left := m.storeMiB(); left > whole/4 {
		t.Errorf("%d of %d MiB are left in the store", left, whole)
	}
	m.right()
}

// killBetweenEvents kills a filler at a moment when its mark is clear, so that the next one can go on. One that has finished is left alone.
func (m *moved) killBetweenEvents(filler int) {
	m.until("the filler is between events", func() bool {
		if filler == 0 || unix.Kill(filler, unix.SIGSTOP) != nil {
			return true
		}
		m.until("the filler has stopped", func() bool {
			threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", filler))
			return !slices.ContainsFunc(threads, func(file string) bool {
				stat, err := os.ReadFile(file)
				return err == nil && !bytes.Contains(stat, []byte(") T ")) && !bytes.Contains(stat, []byte(") Z "))
			})
		})
		mark, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fd/%d", filler, markFd)) // it may have ended
		if len(bytes.Trim(mark, "\x00")) > 0 {
			_ = unix.Kill(filler, unix.SIGCONT)
			return false
		}
		_ = unix.Kill(filler, unix.SIGKILL)
		return true
	})
}
