package console

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

// flood is a console that has another chunk ready at each read, until its time is over.
type flood struct {
	chunk, reads, bytes int
	end                 time.Time
}

func (f *flood) Read(b []byte) (int, error) {
	if !time.Now().Before(f.end) {
		return 0, io.EOF
	}
	f.reads++
	f.bytes += f.chunk
	return len(b[:f.chunk]), nil
}

func TestConsoleFloodIsLimited(t *testing.T) {
	for _, chunk := range []int{1, 4 << 10, 64 << 10} {
		t.Run(fmt.Sprint(chunk), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const seconds = 60
				var log bytes.Buffer
				writes := 0
				l := newThrottledLog(func(b []byte) { log.Write(b); writes++ })
				f := &flood{chunk: chunk, end: time.Now().Add(seconds * time.Second)}
				l.readFrom(io.MultiReader(f, strings.NewReader("last line\n")))
				time.Sleep(3 * time.Second)
				synctest.Wait()
				l.mu.Lock()
				defer l.mu.Unlock()

				allowed := consoleBurst + seconds*consoleRate + 2*consoleBacklog
				if log.Len() > allowed || writes > f.reads+1 || f.reads > consoleReadBurst+seconds*consoleReads+1 {
					t.Errorf("%d reads and %d writes logged %d bytes, of %d allowed", f.reads, writes, log.Len(), allowed)
				}
				if f.reads < seconds*consoleReads {
					t.Errorf("the guest was held back: %d reads", f.reads)
				}
				if !strings.HasSuffix(log.String(), "last line\n") {
					t.Error("the last line is not logged")
				}
				accounted := bytes.Count(log.Bytes(), []byte{0})
				for line := range strings.Lines(log.String()) {
					var n int
					if _, err := fmt.Sscanf(line, "vznode: %d bytes dropped", &n); err == nil {
						accounted += n
					}
				}
				if accounted != f.bytes {
					t.Errorf("%d of %d bytes are logged or noted as dropped", accounted, f.bytes)
				}
			})
		})
	}
}

func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var atOnce, later, last int
		begun := time.Now()
		l := newThrottledLog(func(b []byte) {
			if last = bytes.Count(b, []byte{0}); time.Since(begun) == 0 {
				atOnce += last
			} else {
				later += len(b)
			}
		})
		for i := 0; i < 4<<10 && l.pause == nil; i++ {
			l.write(make([]byte, 1<<10))
		}
		limittest.Measured(t, "console output that is logged at once", atOnce-1<<10) // the last write was one too many
		const seconds = 300
		chunk := make([]byte, 256<<10)
		for range seconds {
			l.write(chunk)
			time.Sleep(time.Second)
		}
		l.write(chunk)
		l.close()
		limittest.Measured(t, "further output in each second", later/seconds&^1023)
		limittest.Measured(t, "output that waits to be logged", last)
	})
	synctest.Test(t, func(t *testing.T) {
		reads := func(d time.Duration) int {
			f := &flood{chunk: 1, end: time.Now().Add(d)}
			newThrottledLog(func([]byte) {}).readFrom(f)
			return f.reads
		}
		limittest.Measured(t, "reads of a console at once", reads(1))
		limittest.Measured(t, "further reads in each second", reads(time.Second+time.Millisecond)-reads(1))
	})
}

func TestLimitOfLogs(t *testing.T) {
	limittest.Try(t, "size of each of a console's two logs", func(t *testing.T, n int64) error {
		file := filepath.Join(t.TempDir(), "log")
		if err := errors.Join(appendLog(file, make([]byte, n-1)), appendLog(file, []byte{0})); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(file + rotated); err == nil {
			return errors.New("the next has begun")
		}
		return nil
	})
}
