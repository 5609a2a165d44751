package netstate

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// saves checks that an armed unit saves what the files show now.
func saves(t *testing.T, g *carry.Guest, u *Sysctls, after string) error {
	t.Helper()
	g.Refresh()
	if err := u.Save(g); err != nil {
		return err
	}
	want, err := allSysctls()
	if !slices.EqualFunc(u.Values, want, func(a, b setting) bool { return a.Name == b.Name && a.Value == b.Value }) {
		saved := map[string]string{}
		for _, s := range u.Values {
			saved[s.Name] = s.Value
		}
		wrong := slices.DeleteFunc(slices.Clone(want), func(s setting) bool { return saved[s.Name] == s.Value })
		t.Errorf("after %s it has saved %d of %d settings, and lacks %v", after, len(u.Values), len(want), wrong[:min(len(wrong), 3)])
	}
	return err
}

func setMTUs(mtus ...int) error {
	l, err := netlink.LinkByName(device)
	for _, mtu := range mtus {
		if err == nil {
			err = netlink.LinkSetMTU(l, mtu)
		}
	}
	return err
}

func TestSysctlsThatChangeAfterTheReadAhead(t *testing.T) {
	write := func(name, value string) error { return os.WriteFile(sysctlDir+name, []byte(value), 0) }
	for name, c := range map[string]struct {
		before, after func() error
		unwatched     bool
	}{
		"nothing":                 {},
		"a write":                 {after: func() error { return write("core/somaxconn", "777") }},
		"a write that spreads":    {after: func() error { return write("ipv4/ip_forward", "1") }},
		"a handler of its own":    {after: func() error { return write("ipv4/ip_local_port_range", "2000 6000") }},
		"a first secret":          {after: func() error { return write("ipv6/conf/eth0/stable_secret", "1::2") }},
		"netlink":                 {after: func() error { return setMTUs(1400) }},
		"new files, the same MTU": {after: func() error { return errors.Join(setMTUs(1000, 1500), write("ipv6/conf/eth0/hop_limit", "9")) }},
		"likewise, unwatched":     {after: func() error { return errors.Join(setMTUs(1000, 1500), write("ipv6/conf/eth0/hop_limit", "9")) }, unwatched: true},
		"IPv6 goes":               {after: func() error { return setMTUs(1000) }},
		"IPv6 comes":              {before: func() error { return setMTUs(1000) }, after: func() error { return setMTUs(1500) }},
		"IPv6 comes, unwatched":   {before: func() error { return setMTUs(1000) }, after: func() error { return setMTUs(1500) }, unwatched: true},
	} {
		t.Run(name, func(t *testing.T) {
			inUse(t, func(g *carry.Guest) error {
				step := func(f func() error) error {
					if f == nil {
						return nil
					}
					return f()
				}
				var u Sysctls
				if err := errors.Join(step(c.before), u.Arm(g), step(c.after)); err != nil {
					return err
				}
				if c.unwatched {
					u.tree.watch = nil
				}
				return saves(t, g, &u, name)
			})
		})
	}
}

func TestSysctlFilesThatComeAndGoDuringTheReadAhead(t *testing.T) {
	inUse(t, func(g *carry.Guest) error {
		outside, err := netlink.NewHandle(unix.NETLINK_ROUTE) // its socket stays in this namespace
		if err != nil {
			return err
		}
		defer outside.Close()
		l, err := outside.LinkByName(device)
		for round := 0; round < 12 && err == nil; round++ {
			var u Sysctls
			var over atomic.Bool
			toggled := make(chan error)
			go func() {
				var err error
				for !over.Load() && err == nil {
					err = outside.LinkSetMTU(l, 1000)
					time.Sleep(time.Duration(round) * time.Millisecond)
					err = errors.Join(err, outside.LinkSetMTU(l, 1500))
				}
				toggled <- err
			}()
			err = u.Arm(g)
			over.Store(true)
			err = errors.Join(err, <-toggled, saves(t, g, &u, "changes of the MTU"))
			u.tree.close()
		}
		return err
	})
}

// Each setting of this kernel that is taken on trust gets another value, and then its first one again.
func TestEveryWatchedSysctlIsFollowed(t *testing.T) {
	inUse(t, func(g *carry.Guest) error {
		var u Sysctls
		if err := u.Arm(g); err != nil {
			return err
		}
		if u.tree.watch == nil {
			return errors.New("the sysctls are not watched")
		}
		holds, changed := u.tree.watch.Verify(), 0
		for i, f := range slices.Clone(u.tree.files) {
			if !holds[i] || strings.HasSuffix(f.name, "/disable_ipv6") { // that can fail halfway
				continue
			}
			numbers := strings.Fields(f.ahead)
			last, _ := strconv.Atoi(numbers[len(numbers)-1])
			if !slices.ContainsFunc([]int{last + 1, last - 1}, func(n int) bool {
				numbers[len(numbers)-1] = strconv.Itoa(n)
				return os.WriteFile(sysctlDir+f.name, []byte(strings.Join(numbers, " ")), 0) == nil
			}) {
				continue
			}
			changed++
			for _, value := range []string{strings.Join(numbers, "\t") + "\n", f.ahead} {
				if err := errors.Join(os.WriteFile(sysctlDir+f.name, []byte(value), 0), u.tree.refresh()); err != nil {
					return err
				}
				if now, err := os.ReadFile(sysctlDir + f.name); err != nil || u.tree.files[i].text != string(now) {
					t.Errorf("%s is %q (%v), and was saved as %q", f.name, now, err, u.tree.files[i].text)
				}
			}
		}
		if t.Logf("%d of %d were watched and changed", changed, len(holds)); 3*changed < 2*len(holds) || u.tree.watch == nil {
			t.Errorf("too few are watched")
		}
		return saves(t, g, &u, "all writes")
	})
}

func BenchmarkSysctlsUnderTheFreeze(b *testing.B) {
	for _, how := range []string{"only read", "unwatched", "verified"} {
		b.Run(how, func(b *testing.B) {
			inUse(b, func(*carry.Guest) error {
				var tree sysctlTree
				defer tree.close()
				err := tree.open()
				if how == "verified" {
					tree.startWatch()
				}
				for b.Loop() && err == nil {
					if how == "only read" { // the baseline, which misses new files
						tree.read(nil)
					} else {
						err = tree.refresh()
					}
				}
				return err
			})
		})
	}
}
