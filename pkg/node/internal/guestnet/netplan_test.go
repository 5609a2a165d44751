package guestnet

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestNetplanAliases(t *testing.T) {
	const lease = "x: &lease {dhcp4: true}\nnetwork: {ethernets: {eth0: *lease}}\n"
	isRead := func(text string) (read bool) {
		r := newRoot(t, map[string]string{"/usr/sbin/netplan": "", "/etc/netplan/a.yaml": text})
		check(t, within(string(r), me, func(f *files) error {
			read = netplan{}.readiness(f, Plan{Systemd: true}, "eth0") == configured
			return nil
		}))
		return read
	}
	padded := func(text string, size int64) string { return text + strings.Repeat("#", int(size)-len(text)) }
	limit := limittest.Value(t, "size of a netplan file, multiplied by the uses of each YAML anchor")
	const flat, nested = lease + "y: [*lease, *lease, *lease, *lease, *lease, *lease]\n", lease + "y: &y [*lease, *lease]\nz: [*y, *y, *y]\n"
	for _, c := range []struct {
		name, text string
		want       bool
	}{
		{"at the limit", padded(flat, limit/8), true},
		{"beyond it", padded(flat, limit/8+1), false},
		{"nested at the limit", padded(nested, limit/16), true},
		{"nested beyond it", padded(nested, limit/16+1), false},
		{"stars that are no aliases", padded(lease+"#"+strings.Repeat(" *a*", 1000), limit/8), true},
		{"UTF-16, whose aliases are not counted", "\xff\xfe" + strings.Join(strings.Split(lease, ""), "\x00") + "\x00", false},
	} {
		if got := isRead(c.text); got != c.want {
			t.Errorf("%s: read is %v", c.name, got)
		}
	}
}
