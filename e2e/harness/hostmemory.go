package harness

import (
	"context"
	"errors"
	"fmt"
)

// LimitAvailable makes a host's /proc/meminfo show so many MiB as available, and no swap, until undo is called.
func (c *Cluster) LimitAvailable(ctx context.Context, host string, mib int) (undo func() error, err error) {
	// A user namespace may mount a proc only while one without overmounts exists.
	const script = `mkdir /run/meminfo.proc; mount -t proc proc /run/meminfo.proc
sed -E "/^Swap/s/[0-9]+/0/; /^MemAvailable/s/[0-9]+/$0/" /proc/meminfo >/run/meminfo; mount --bind /run/meminfo /proc/meminfo`
	_, err = c.Lab.Exec(ctx, host, "sh", "-ec", script, fmt.Sprint(mib<<10))
	return func() error {
		_, err := c.Lab.Exec(context.WithoutCancel(ctx), host, "sh", "-ec", "umount -l /proc/meminfo /run/meminfo.proc; rm -d /run/meminfo*")
		return err
	}, err
}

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

// PeakMemory samples a host while arrive brings a Redis to it. It returns the most that Redis and the page store used together, and Redis's
// size in the end, in MiB.
func (c *Cluster) PeakMemory(ctx context.Context, host string, arrive func() error) (peak, size int, err error) {
	watched := make(chan error, 1)
	go func() {
		out, err := c.Lab.Exec(ctx, host, "sh", "-ec", watchMemory)
		if err == nil {
			_, err = fmt.Sscan(string(out), &peak, &size)
		}
		watched <- err
	}()
	err = arrive()
	_, errStop := c.Lab.Exec(ctx, host, "touch", "/run/enough")
	err = errors.Join(err, errStop, <-watched)
	return peak, size, err
}
