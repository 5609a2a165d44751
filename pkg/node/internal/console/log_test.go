package console

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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
