package vm

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
)

const witnessPort = "7900"

// witness collects the lines that testdata/ledger.c reports as synced.
type witness struct {
	mu    sync.Mutex
	lines map[string][]string // by the guest's address
}

func newWitness(t *testing.T) *witness {
	conn, err := net.ListenPacket("udp", outsideIP+":"+witnessPort)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	w := &witness{lines: map[string][]string{}}
	go func() {
		for buf := make([]byte, 1024); ; {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			ip := from.(*net.UDPAddr).IP.String()
			w.mu.Lock()
			w.lines[ip] = append(w.lines[ip], strings.TrimSpace(string(buf[:n])))
			w.mu.Unlock()
		}
	}()
	return w
}

func (w *witness) heard(t *testing.T, g *guest) []string {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, line := range w.lines[g.ip] {
		if strings.HasPrefix(line, "fault") {
			t.Fatalf("the ledger of %s: %s", g.ctid, line)
		}
	}
	return slices.Clone(w.lines[g.ip])
}

// audit waits for new lines, and returns how many boots have written to the ledger. A second copy would repeat a number, overwrite a synced
// line, or write after its successor.
func (w *witness) audit(t *testing.T, g *guest) (boots int) {
	t.Helper()
	before := len(w.heard(t, g))
	eventually(t, "the ledger of "+g.ctid+" grows", func() bool { return len(w.heard(t, g)) > before+1 })
	synced := w.heard(t, g)
	lines, latest := strings.Split(g.sh(t, "cat /data/ledger"), "\n"), -1
	for i, line := range lines {
		var epoch, number int
		if _, err := fmt.Sscanf(line, "%d %d", &epoch, &number); err != nil || number != i || epoch < latest {
			t.Fatalf("line %d of the ledger of %s is out of order: %q", i, g.ctid, lines[max(0, i-3):i+1])
		}
		if epoch > latest {
			latest, boots = epoch, boots+1
		}
	}
	for _, line := range synced {
		if _, found := slices.BinarySearch(lines, line); !found {
			t.Fatalf("the ledger of %s has lost the synced line %q", g.ctid, line)
		}
	}
	return boots
}
