package firewall

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const recentDir = "net/xt_recent/"

// Lists is the unit for the lists of the match `recent`. It follows [Unit], whose rules create them. The kernel gives each hit
// that is written the present time, so only those are carried that a rule would still count, and none that another rule no longer counts.
//
// An agent that has this unit also restores rules that match owners.
type Lists struct{ Recent map[string][]sighting }

type sighting struct {
	Address netip.Addr
	Hits    int
	left    time.Duration // until no rule counts its last hit
	last    uint64
	oldest  time.Duration // by how much a hit is older than the shortest window, if there is a longer one; it would then count again
}

// Name implements [carry.Unit].
func (*Lists) Name() string { return "firewall-lists" }

// forever is how long a hit counts for a rule without --seconds.
const forever = time.Duration(math.MaxInt64)

// window is how long a hit counts: for all rules, and for some.
type window struct{ shortest, longest time.Duration }

// windows returns that of each list.
func (u *Unit) windows() map[string]window {
	const modeAt, nameAt, nameSize, checkOrUpdate = 8, 10, 200, 1 | 4 // struct xt_recent_mtinfo
	all := map[string]window{}
	for x := range u.extensions {
		if x.xtables && x.name == "recent" && len(x.data) >= nameAt+nameSize {
			name := unix.ByteSliceToString(x.data[nameAt:][:nameSize])
			w := all[name]
			if x.data[modeAt]&checkOrUpdate != 0 {
				own := cmp.Or(time.Duration(native.Uint32(x.data))*time.Second, forever)
				w = window{min(cmp.Or(w.shortest, own), own), max(w.longest, own)}
			}
			all[name] = w
		}
	}
	for name, w := range all {
		all[name] = cmp.Or(w, window{forever, forever}) // no rule reads it, but a program may
	}
	return all
}

// jiffies returns the kernel's count of ticks, and their length.
func jiffies() (now uint64, tick time.Duration, err error) {
	const clockTick = 10 * time.Millisecond
	var resolution unix.Timespec
	if err := unix.ClockGetres(unix.CLOCK_MONOTONIC_COARSE, &resolution); err != nil {
		return 0, 0, os.NewSyscallError("clock_getres", err)
	}
	ticks, err := unix.Times(new(unix.Tms)) // the same count, in other units
	tick = time.Duration(resolution.Nano())
	return uint64(time.Duration(ticks) * clockTick / tick), tick, os.NewSyscallError("times", err)
}

// parseRecent returns all addresses of a list, the one that was last seen last.
func parseRecent(text string, now uint64, tick time.Duration, w window) (all []sighting, err error) {
	const firstHit = 7 // src=ADDRESS ttl: N last_seen: N oldest_pkt: N HIT, HIT...
	for line := range strings.Lines(text) {
		s := sighting{oldest: -forever}
		f := strings.Fields(line)
		if len(f) >= firstHit {
			s.Address, err = netip.ParseAddr(strings.TrimPrefix(f[0], "src="))
		}
		if !s.Address.IsValid() {
			return nil, fmt.Errorf("malformed line %q", line)
		}
		for _, word := range f[firstHit:] {
			hit, err := strconv.ParseUint(strings.TrimSuffix(word, ","), 10, 64)
			if err != nil {
				return nil, err
			}
			if age := time.Duration(now-min(hit, now)) * tick; age <= w.longest {
				s.Hits, s.left, s.last = s.Hits+1, max(s.left, w.longest-age), max(s.last, hit)
				if w.shortest < w.longest {
					s.oldest = max(s.oldest, age-w.shortest)
				}
			}
		}
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b sighting) int { return cmp.Compare(a.last, b.last) })
	return all, nil
}

func readRecent(g *carry.Guest) (map[string][]sighting, error) {
	rules, err := readRules(g)
	if err != nil {
		return nil, err
	}
	all := map[string][]sighting{}
	for name, window := range rules.windows() {
		now, tick, err := jiffies()
		if err != nil {
			return nil, err
		}
		text, err := proc.ReadFile(g.Proc(recentDir + name))
		if err == nil {
			all[name], err = parseRecent(text, now, tick, window)
		}
		if err != nil {
			return nil, fmt.Errorf("the list %q of recent: %w", name, err)
		}
	}
	return all, nil
}

// Detect implements [carry.Detector].
func (*Lists) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	all, _ := readRecent(g) // [Unit] reports its rules, which may just be changing
	return revivals(all, untilFreeze), nil
}

// untilFreeze is by how much a hit may age after the last check.
const untilFreeze = 10 * time.Second

func revivals(lists map[string][]sighting, margin time.Duration) (found []cluster.Blocker) {
	for _, name := range slices.Sorted(maps.Keys(lists)) {
		if slices.ContainsFunc(lists[name], func(s sighting) bool { return s.oldest > -margin }) {
			found = append(found, cluster.Blocker{
				Code: "firewall", Reason: fmt.Sprintf("the list %q of recent has a hit that only some of its rules still count, and all would count it again", name),
				Remedy: "give rules with different --seconds lists of their own, or " + carry.RestartRemedy,
			})
		}
	}
	return found
}

// Save implements [carry.Saver].
func (u *Lists) Save(g *carry.Guest) (err error) {
	if u.Recent, err = readRecent(g); err != nil {
		return err
	}
	if err := carry.Refuse(revivals(u.Recent, 0), nil); err != nil {
		return err
	}
	for name, list := range u.Recent {
		if u.Recent[name] = slices.DeleteFunc(list, func(s sighting) bool { return s.Hits == 0 }); len(u.Recent[name]) > 0 {
			g.Require(u, "the lists of its firewall's recent rules")
		}
	}
	if !g.Supported(u) && g.IDBase() != 0 {
		if rules, _ := readRules(g); rules.namesOwners() { // they have just been read
			g.Require(u, "firewall rules that match owners")
		}
	}
	return nil
}

// Restore implements [carry.Restorer].
func (u *Lists) Restore(g *carry.Guest, stage carry.Stage) error {
	for name, list := range u.Recent {
		if stage != carry.Restored || len(list) == 0 {
			continue
		}
		if err := writeRecent(g, name, list); err != nil {
			return fmt.Errorf("the list %q of recent: %w", name, err)
		}
	}
	return nil
}

func writeRecent(g *carry.Guest, name string, list []sighting) error {
	if strings.Contains(name, "/") {
		return unix.EINVAL
	}
	fd, err := unix.Open(g.Proc(recentDir+name), unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	for _, s := range list {
		for range s.Hits {
			if _, err = unix.Seek(fd, 0, io.SeekStart); err == nil {
				_, err = unix.Write(fd, []byte("+"+s.Address.String()+"\n"))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// Count implements [carry.Counter]. Each hit costs about as much as an element of a set.
func (*Lists) Count(g *carry.Guest, c *census.Counts) error {
	lists, _ := os.ReadDir(g.Proc(recentDir)) // none if the kernel lacks the match
	for list := range carry.While(g, lists) {
		text, _ := proc.ReadFile(g.Proc(recentDir + list.Name())) // it may have gone
		if err := c.Add(census.SetElements, strings.Count(text, "\n")+strings.Count(text, ",")); err != nil {
			return err
		}
	}
	return nil
}
