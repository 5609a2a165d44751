package rootsync

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func bytesRead(t *testing.T) (n int) {
	text, err := os.ReadFile("/proc/self/io")
	must(t, err)
	_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
	must(t, err)
	return n
}

func watchedPair(t *testing.T) *pair {
	p := imagePair(t, "4096")
	p.s.WatchBlocks()
	mustWrite(t, p.src+"/large", string(bytes.Repeat([]byte{1}, watchedSize+1000)))
	p.round(t, false)
	return p
}

func TestOnlyWrittenPartsAreRead(t *testing.T) {
	p := watchedPair(t)
	p.sh(t, "printf x | dd of=large bs=1 seek=20000000 conv=notrunc; echo end >>large")
	before := bytesRead(t)
	sent := p.round(t, true)
	if read := bytesRead(t) - before; read > watchedSize/8 || sent.Bytes > 8192 {
		t.Errorf("read %d bytes, sent %d", read, sent.Bytes)
	}
	sameTrees(t, p)
}

func TestWatchedFileUnderWriters(t *testing.T) {
	p := watchedPair(t)
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for i, flags := range []int{0, unix.O_DIRECT} {
		f, err := os.OpenFile(p.src+"/large", os.O_RDWR|flags, 0)
		must(t, err)
		page, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
		must(t, err)
		writers.Go(func() {
			defer f.Close()
			defer unix.Munmap(page)
			for r := rand.NewChaCha8([32]byte{byte(i)}); ctx.Err() == nil; _ = unix.Nanosleep(&unix.Timespec{Nsec: 2e6}, nil) {
				_, _ = r.Read(page)
				at := int64(i)*watchedSize/2 + int64(r.Uint64()%4000)*4096
				if _, err := f.WriteAt(page, at); err != nil || page[0] < 20 && punch(int(f.Fd()), at, 8192) != nil {
					t.Errorf("writer %d: %v", i, err)
				}
			}
		})
	}
	for range 40 {
		p.round(t, false)
	}
	stop()
	writers.Wait()
	p.round(t, true)
	sameTrees(t, p)
}
