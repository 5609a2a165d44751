package durable

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A reserve is so many spares of this size.
const (
	Spares    = 1024
	SpareSize = 32 << 10
)

// ReserveName is the directory of a reserve. It serves all that is below its parent.
const ReserveName = ".reserve"

// A spare in use keeps its name until it is in place, since a new name may need room. Only one process uses a reserve.
var (
	mu    sync.Mutex
	busy  = map[string]bool{}      // spares that are being made or written, by path
	freed = map[string]time.Time{} // when Retry last freed spares, by reserve
)

// refillPause is how long the room that Retry has freed is left to the work that needed it.
const refillPause = time.Minute

// Refill completes the reserve in dir, as far as the disk has room.
func Refill(dir string) error {
	reserve := filepath.Join(dir, ReserveName)
	if err := os.MkdirAll(reserve, 0o700); err != nil {
		return fmt.Errorf("create the disk space reserve: %w", err)
	}
	entries, err := os.ReadDir(reserve)
	for have := len(entries); err == nil && have < Spares && !justFreed(reserve); have++ {
		spare := filepath.Join(reserve, rand.Text())
		claim(spare)
		if err = allocate(spare); err == nil {
			holdMetadata(spare)
		} else {
			err = fmt.Errorf("the reserve has %d of %d files: %w", have, Spares, err)
		}
		release(spare)
	}
	return err
}

func justFreed(reserve string) bool {
	mu.Lock()
	defer mu.Unlock()
	return time.Since(freed[reserve]) < refillPause
}

// reserveOf finds the nearest reserve above path; empty if there is none.
func reserveOf(path string) string {
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		var st unix.Stat_t
		reserve := filepath.Join(dir, ReserveName)
		if unix.Lstat(reserve, &st) == nil && st.Mode&(unix.S_IFMT|0o077) == unix.S_IFDIR && int(st.Uid) == os.Geteuid() {
			return reserve
		}
	}
	return ""
}

func claim(spare string) (ok bool) {
	mu.Lock()
	defer mu.Unlock()
	ok = !busy[spare]
	busy[spare] = true
	return ok
}

func release(spare string) {
	mu.Lock()
	defer mu.Unlock()
	delete(busy, spare)
}

// takeSpares claims up to n spares for path. Release them.
func takeSpares(path string, n int) (spares []string) {
	reserve := reserveOf(path)
	entries, _ := os.ReadDir(reserve) // without a reserve there are none
	for _, e := range entries {
		spare := filepath.Join(reserve, e.Name())
		if len(spares) == n || !claim(spare) {
			continue
		}
		if fi, err := os.Lstat(spare); err == nil && fi.Size() == 0 {
			spares = append(spares, spare)
			continue
		}
		_ = os.Remove(spare) // half written before a crash
		release(spare)
	}
	return spares
}

// useSpare hands a spare to use, which is to rename it. It returns full if there is none.
func useSpare(path string, full error, use func(spare string) error) error {
	spares := takeSpares(path, 1)
	if len(spares) == 0 {
		return full
	}
	defer release(spares[0])
	err := use(spares[0])
	if err != nil {
		_ = os.Remove(spares[0]) // it may be in place
	}
	return err
}

// Retry repeats what fails for lack of room at path, and frees more of the reserve each time. It is for what a spare cannot do, since
// a guest may be faster to take the room.
func Retry(path string, try func() error) error {
	err := try()
	for n := 1; Full(err) && n <= Spares/4; n *= 4 {
		spares := takeSpares(path, n)
		if len(spares) == 0 {
			break
		}
		reserve := filepath.Dir(spares[0])
		mu.Lock()
		freed[reserve] = time.Now()
		mu.Unlock()
		for _, spare := range spares {
			_ = os.Remove(spare)
			release(spare)
		}
		if err = try(); Full(err) {
			syncFS(reserve) // blocks are free once their removal is committed
			err = try()
		}
	}
	return err
}
