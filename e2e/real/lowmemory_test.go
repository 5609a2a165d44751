package real

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

// watchMemory samples a host until a file appears. It prints the peak of the agent's tmpfs and Redis together, and Redis's last size, in MiB.
const watchMemory = `peak=0
until [ -e /run/enough ]; do
	rss=$(cat /proc/[0-9]*/status 2>/dev/null | awk '$1 == "Name:" {own = $2 == "redis-server"} own && $1 == "RssAnon:" && $2 > most {most = $2} END {print int(most / 1024)}')
	tmpfs=$(stat -f -c '(%b-%f)*%S/1048576' /run/vzcluster)
	now=$(($tmpfs + rss))
	[ $now -le $peak ] || peak=$now
done
rm /run/enough
echo $peak $(grep -h RssAnon /proc/$(pgrep -x redis-server)/status | awk '{print int($2 / 1024)}')`

// TestLowMemoryTarget: a target that cannot hold a container's memory twice takes it all the same.
func TestLowMemoryTarget(t *testing.T) {
	const mib = 400
	ctx := testContext(t, 5*time.Minute)
	onTarget := func(ctx context.Context, script string) string {
		out, err := c.Lab.Exec(ctx, "n2", "sh", "-ec", script)
		if err != nil {
			t.Errorf("%s: %v", script, err)
		}
		return strings.TrimSpace(string(out))
	}
	available := func(mib int) string {
		return fmt.Sprintf(`sed -E '/^Swap/s/[0-9]+/0/; /^MemAvailable/s/[0-9]+/%d/' /run/meminfo.real >/run/meminfo.new; dd if=/run/meminfo.new of=/run/meminfo conv=notrunc`, mib<<10)
	}
	r := redis(t, ctx, "tight", "10.77.1.120", "n1", mib)
	before, err := r.Digest(ctx)
	if err != nil {
		t.Fatal(err)
	}
	// A user namespace may mount a proc only while one without overmounts exists.
	onTarget(ctx, "mkdir /run/meminfo.proc; mount -t proc proc /run/meminfo.proc; cat /proc/meminfo >/run/meminfo.real; "+available(mib)+"; mount --bind /run/meminfo /proc/meminfo")
	defer onTarget(context.WithoutCancel(ctx), "umount -l /proc/meminfo /run/meminfo.proc; rm -d /run/meminfo*")
	if r, err := c.CLI(ctx, "migrate", "tight", "--to", "n2"); err != nil || r.Code != 4 || !strings.Contains(r.Stderr, "no room") {
		t.Errorf("with room for less than its memory: %+v, %v", r, err)
	}

	onTarget(ctx, available(mib*7/4))
	peak := make(chan string, 1)
	go func() { peak <- onTarget(ctx, watchMemory) }()
	var after string
	if _, err = c.Must(ctx, "migrate", "tight", "--to", "n2"); err == nil {
		after, err = r.Digest(ctx)
	}
	onTarget(ctx, "touch /run/enough")
	var used, size int
	_, scanErr := fmt.Sscan(<-peak, &used, &size)
	if err != nil || scanErr != nil || after != before || size < mib || used > size*5/4 {
		t.Errorf("digest %s, before %s: %v, %v", after, before, err, scanErr)
	}
	t.Logf("the target used at most %d MiB for a Redis of %d MiB", used, size)
}
