package real

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestMigrateThereAndBack is the demo's promise: placed by the scheduler, moved live to another node and back, one connection, no
// increment lost or repeated, the same data.
func TestMigrateThereAndBack(t *testing.T) {
	ctx := harness.Context(t, 3*time.Minute)
	r := redis(t, ctx, "back", "10.77.1.10", "", 100)
	before, err := r.Digest(ctx)
	if err != nil {
		t.Fatal(err)
	}
	home := oneCopy(t, ctx, "back", 10*time.Second)
	p := watch(t, ctx, r)
	away := other(home, 0)
	if res, err := c.CLI(ctx, "migrate", "back", "--to", away, "--max-downtime", "1ms"); err != nil || res.Code != 4 || !contains(res.Stderr, "1ms is the limit") {
		t.Errorf("with a limit that can't be kept: exit %d, %q, %v", res.Code, res.Stderr, err)
	}
	for _, to := range []string{away, home} {
		var m cluster.Migration
		if err := c.JSON(ctx, &m, "migrate", "back", "--to", to); err != nil {
			t.Fatal(err)
		}
		if s := m.Stats; m.Phase != cluster.PhaseDone || s.Frozen <= 0 || s.Expected <= 0 || s.Way != cluster.ModePreCopy || s.MemoryBytes < 100<<20 || s.ImageBytes+s.MemoryFinal > 50<<20 {
			t.Errorf("migration to %s: phase %s, %+v", to, m.Phase, s)
		}
		if node := oneCopy(t, ctx, "back", 10*time.Second); node != to {
			t.Errorf("it runs on %s, not on %s", node, to)
		}
	}
	alive(t, p)
	after, err := r.DigestWithoutCounter(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if before != after {
		t.Errorf("DEBUG DIGEST before %s, after %s", before, after)
	}
}

// TestMigrateRound moves a container thirty times around three nodes under one connection: what one migration leaves behind meets the
// next that comes to the same node, and what each of them leaves behind adds up.
func TestMigrateRound(t *testing.T) {
	ctx := harness.Context(t, 8*time.Minute)
	r := redis(t, ctx, "round", "10.77.1.11", "n1", 16)
	p := watch(t, ctx, r)
	var early map[string]int
	for i := range 30 {
		to := []string{"n2", "n3", "n1"}[i%3]
		c.Run(t, ctx, "migrate", "round", "--to", to)
		if node := oneCopy(t, ctx, "round", 10*time.Second); node != to {
			t.Fatalf("move %d: it runs on %s, not on %s", i+1, node, to)
		}
		if i == 5 { // each node has given and taken twice
			early = inUse(t, ctx)
		}
	}
	alive(t, p)
	if got := c.Run(t, ctx, "exec", "round", "--", "cat", "/proc/1/comm"); got != "init\n" {
		t.Errorf("pid 1 after thirty moves: %q", got)
	}
	allowed := map[string]int{"MiB": 40, "descriptors": 10} // of the agents: their memory comes and goes, and so do connections
	var late map[string]int
	for tries := 0; ; tries++ { // some of it is given back a little later
		late = inUse(t, ctx)
		more := ""
		for what, n := range late {
			if n > early[what]+allowed[what] {
				more += " " + what
			}
		}
		if more == "" {
			break
		}
		if tries == 30 {
			t.Errorf("moves leave something behind:%s", more)
			for _, n := range []string{"n1", "n2", "n3"} {
				ps, _ := c.Lab.Exec(ctx, n, "ps", "-eo", "pid,ppid,stat,etime,args")
				t.Logf("%s:\n%s", n, ps)
			}
			break
		}
		time.Sleep(time.Second)
	}
	t.Logf("in use after six moves %v, after thirty %v", early, late)
}

// survey counts what a host has in use.
const survey = `agents=$(pgrep -x vznode)
echo descriptors $(for p in $agents; do ls /proc/$p/fd; done | wc -l)
echo MiB $(for p in $agents; do grep RssAnon /proc/$p/status; done | awk '{s += $2} END {print int(s / 1024)}')
set -- /proc/[0-9]*; echo processes $# # no pipeline: its members would be counted or not, as they race
echo mounts $(wc -l </proc/self/mounts)
echo links $(ip -o link | wc -l)
echo files $(find /run/vzcluster /vz/lib -path /run/vzcluster/lxcfs/mount -prune -o -print | wc -l) # lxcfs shows the cgroups of other labs, too`

// inUse counts what all nodes have in use.
func inUse(t *testing.T, ctx context.Context) map[string]int {
	t.Helper()
	sum := map[string]int{}
	for _, n := range []string{"n1", "n2", "n3"} {
		out, err := c.Lab.Exec(ctx, n, "sh", "-c", survey)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(out)) {
			var what string
			var count int
			if _, err := fmt.Sscan(line, &what, &count); err != nil || count == 0 {
				t.Fatalf("%s: %q: %v", n, line, err)
			}
			sum[what] += count
		}
	}
	return sum
}

// TestOwnTmpfsTravels: large files in a tmpfs that the container mounted itself are copied while it runs, and arrive as they were: with a change at the last
// moment, a hole, several names, or mapped. So do small ones, a program that runs, and one that was deleted and is open.
func TestOwnTmpfsTravels(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	redis(t, ctx, "tmpfs", "10.77.1.15", "n1", 1)
	if err := c.InstallMemcheck(ctx, "tmpfs"); err != nil {
		t.Fatal(err)
	}
	c.Run(t, ctx, "exec", "tmpfs", "--", "sh", "-c", `set -e; mkdir /srv/t; mount -t tmpfs -o size=200m none /srv/t; cd /srv/t; mkdir "a b"
		head -c 50000000 /dev/urandom >"a b/big"; truncate -s 60000001 "a b/big"; echo end >>"a b/big"; chmod 604 "a b/big"; ln "a b/big" name; touch -d 2001-02-03 "a b/big"
		head -c 3000000 /dev/urandom >late; echo small >small; cp /bin/ls program; cp /bin/sleep sleep; truncate -s 100000 sleep; chown daemon late
		head -c 90000 /dev/urandom >gone; md5sum <gone >gone.sum; md5sum "a b/big" late small program >sum
		setsid sh -c 'exec 9<gone; rm gone; while [ ! -e moved ]; do sleep 0.1; done; md5sum <&9 >gone.now' </dev/null >/dev/null 2>&1 &
		setsid ./sleep 1000 </dev/null >/dev/null 2>&1 &
		setsid /memcheck run /srv/t/mapped 8 </dev/null >/dev/null 2>&1 &
		/memcheck ask mapped; truncate -s 200000 mapped
		(sleep 0.5; echo 1 | dd of=late bs=1 seek=5000 conv=notrunc; md5sum "a b/big" late small program >sum) </dev/null >/dev/null 2>&1 &`)
	if out := c.Run(t, ctx, "migrate", "tmpfs", "--to", "n2"); !regexp.MustCompile(`images +[0-9.]+K`).MatchString(out) {
		t.Errorf("the images have the files: %s", out)
	}
	oneCopy(t, ctx, "tmpfs", 10*time.Second)
	says(t, ctx, "tmpfs", "cd /srv/t; ", map[string]string{
		"md5sum -c sum": "a b/big: OK\nlate: OK\nsmall: OK\nprogram: OK\n",
		"stat -c '%a %s %h %y' 'a b/big' | cut -c1-25":          "604 60000005 2 2001-02-03\n",
		"[ $(stat -c %b name) -lt 100000 ] && echo with a hole": "with a hole\n",
		"stat -c %U late": "daemon\n",
		"touch moved; while [ ! -s gone.now ]; do sleep 0.1; done; cmp gone.now gone.sum": "",
		"pidof ./sleep >/dev/null && echo runs":                                           "runs\n",
	})
	c.Run(t, ctx, "exec", "tmpfs", "--", "/memcheck", "ask", "/srv/t/mapped")
}

// TestStateTravels: what is in /dev/shm, in files written a moment before, and on the console arrives, and the container is as
// manageable as before.
func TestStateTravels(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	redis(t, ctx, "state", "10.77.1.12", "n1", 1)
	c.Run(t, ctx, "exec", "state", "--", "sh", "-c",
		"echo in-shm >/dev/shm/a; echo on-console >/dev/console; ln /etc/hostname /root/hard; setsid sh -c 'i=0; while :; do i=$((i+1)); echo $i >/root/new; mv /root/new /root/count; sleep 0.01; done' </dev/null >/dev/null 2>&1 &")
	// One that is copied beforehand, with a hole, and with a change that nobody is told of.
	c.Run(t, ctx, "exec", "state", "--", "sh", "-c", "cd /dev/shm; head -c 3000000 /dev/urandom >big; truncate -s 9000001 big; echo end >>big; chmod 604 big; md5sum big >sum; "+
		"(sleep 0.5; echo 1 | dd of=big bs=1 seek=5000 conv=notrunc; md5sum big >sum) </dev/null >/dev/null 2>&1 &")
	if out := c.Run(t, ctx, "migrate", "state", "--to", "n2"); !regexp.MustCompile(`images +[0-9.]+K`).MatchString(out) {
		t.Errorf("the images have the file: %s", out)
	}
	oneCopy(t, ctx, "state", 10*time.Second)
	says(t, ctx, "state", "", map[string]string{
		"cat /dev/shm/a":                "in-shm\n",
		"cd /dev/shm; md5sum -c sum":    "big: OK\n",
		"stat -c '%a %s' /dev/shm/big":  "604 9000005\n",
		"stat -c %h /root/hard":         "2\n",
		"cat /proc/sys/kernel/hostname": "state\n",
	})
	if got := c.Run(t, ctx, "exec", "state", "--", "sh", "-c", "a=$(cat /root/count); sleep 0.3; b=$(cat /root/count); [ $b -gt $a ] && [ $a -gt 0 ] && echo counts"); got != "counts\n" {
		t.Errorf("the writer stands still after the move: %q", got)
	}
	if log := c.Run(t, ctx, "console", "state"); !contains(log, "on-console") {
		t.Errorf("the console log did not travel: %q", log)
	}
	c.Run(t, ctx, "set", "state", "--ram", "300M")
	c.Run(t, ctx, "stop", "state")
	c.Run(t, ctx, "start", "state")
	oneCopy(t, ctx, "state", 10*time.Second)
}
