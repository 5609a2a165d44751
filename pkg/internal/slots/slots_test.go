package slots

import (
	"net"
	"testing"

	"pgregory.net/rapid"
)

type conn struct {
	net.Conn
	source byte
	closed bool
}

func (c *conn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, c.source)} }
func (c *conn) Close() error         { c.closed = true; return nil }

// Whatever others hold, the limits are kept, a source without a slot gets one, and a busy connection yields only to a source that has fewer.
func TestFairness(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limits := Limits{Total: 6, PerSource: 3}
		var p Pool
		var all []*Conn
		open := func() (total int, by map[byte]int) {
			by = map[byte]int{}
			for _, c := range all {
				if raw := c.Conn.(*conn); !raw.closed {
					total++
					by[raw.source]++
				}
			}
			return total, by
		}
		for range 60 {
			if len(all) > 0 && rapid.IntRange(0, 4).Draw(t, "step") == 0 {
				_ = rapid.SampledFrom(all).Draw(t, "closed").Close()
				continue
			}
			raw := &conn{source: rapid.ByteRange(1, 8).Draw(t, "source")}
			total, had := open()
			var busy []*conn
			for _, c := range all {
				if raw := c.Conn.(*conn); !raw.closed && c.busy.Load() {
					busy = append(busy, raw)
				}
			}
			c, ok := p.Admit(raw, limits)
			c.SetIdle(rapid.Bool().Draw(t, "idle"))
			all = append(all, c)
			if ok == raw.closed || !ok && (had[raw.source] == 0 || total < limits.Total && had[raw.source] < limits.PerSource) {
				t.Fatalf("source %d: admitted %v, closed %v, with %v", raw.source, ok, raw.closed, had)
			}
			for _, b := range busy {
				if b.closed && had[b.source] <= had[raw.source] {
					t.Fatalf("source %d has displaced %d, with %v", raw.source, b.source, had)
				}
			}
			if total, by := open(); total > limits.Total || by[raw.source] > limits.PerSource || total != len(p.conns) {
				t.Fatalf("%v are open, %d are counted", by, len(p.conns))
			}
		}
	})
}
