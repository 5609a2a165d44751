package firewall

import (
	"fmt"
	"testing"
	"time"
)

const recentList = `src=192.0.2.1 ttl: 64 last_seen: 990 oldest_pkt: 3 100, 950, 990
src=2001:0db8:0000:0000:0000:0000:0000:0001 ttl: 0 last_seen: 960 oldest_pkt: 1 960
src=192.0.2.2 ttl: 64 last_seen: 100 oldest_pkt: 1 100
`

func TestParseRecent(t *testing.T) {
	all, err := parseRecent(recentList, 1000, time.Second, window{45 * time.Second, time.Minute})
	var got string
	for _, s := range all {
		got += fmt.Sprintln(s.Address, s.Hits, s.left, s.oldest > 0)
	}
	if want := "192.0.2.2 0 0s false\n2001:db8::1 1 20s false\n192.0.2.1 2 50s true\n"; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func FuzzParseRecent(f *testing.F) {
	f.Add(recentList)
	f.Fuzz(func(t *testing.T, text string) {
		all, _ := parseRecent(text, 1000, time.Second, window{forever, forever})
		for _, s := range all {
			if !s.Address.IsValid() || s.Hits > len(text) {
				t.Errorf("%q gives %+v", text, s)
			}
		}
	})
}

func FuzzLegacyExtensions(f *testing.F) {
	entry := make([]byte, 112+32)
	native.PutUint16(entry[90:], uint16(len(entry)))
	copy(entry[112:], "\x20\x00recent")
	f.Add(entry)
	f.Fuzz(func(t *testing.T, entries []byte) {
		u, size := Unit{Legacy: []legacyTable{{Family: "ip_tables", Entries: entries}}}, 0
		for x := range u.extensions {
			size += len(x.name) + len(x.data)
		}
		if u.windows(); size > len(entries) {
			t.Errorf("%d bytes of extensions in %d", size, len(entries))
		}
	})
}
