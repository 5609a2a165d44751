package bounds

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/multiply"
)

// allowance is how many pipes of 1 MiB one user may have.
func allowance(t *testing.T) int {
	text, err := os.ReadFile("/proc/sys/fs/pipe-user-pages-soft")
	harness.Check(t, err)
	pages, err := strconv.Atoi(strings.TrimSpace(string(text)))
	harness.Check(t, err)
	return pages * os.Getpagesize() >> 20
}

// Several users of a guest can have larger pipes than its root, who has to make them all again.
func TestPipesBeyondOneUsersAllowance(t *testing.T) {
	most := allowance(t)
	for _, n := range []int{most - 1, most + 1} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			ctx, _ := guest(t)
			harness.Check(t, multiply.Make(ctx, c, "guest", "large_pipes", n))
			if n < most {
				c.Run(t, ctx, "migrate", "guest", "--to", "n2")
			} else if found := blockers(t, ctx); len(found) != 1 || !strings.Contains(found[0].Remedy, "fs.pipe-user-pages-soft") {
				t.Errorf("blockers: %v", found)
			}
		})
	}
}

// What could not be resumed is not suspended.
func TestPipesInFlightCount(t *testing.T) {
	most := allowance(t)
	for _, n := range []int{most - 1, most + 1} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			ctx, _ := guest(t)
			harness.Check(t, multiply.Make(ctx, c, "guest", "flying_pipes", n))
			r, err := c.CLI(ctx, "suspend", "guest")
			harness.Check(t, err)
			if refused := r.Code != 0; refused != (n > most) || refused && !strings.Contains(r.Stderr, "fs.pipe-user-pages-soft") {
				t.Fatalf("suspend: %+v", r)
			}
			if n < most {
				c.Run(t, ctx, "resume", "guest")
			}
			c.Run(t, ctx, "exec", "guest", "--", "pidof", "multiply")
		})
	}
}

func TestPipeThatSpliceHasOverfilledMovesWhole(t *testing.T) {
	ctx, _ := guest(t)
	harness.Check(t, multiply.Make(ctx, c, "guest", "spliced_kib", 100))
	c.Run(t, ctx, "migrate", "guest", "--to", "n2", "--audit")
	read := c.Run(t, ctx, "exec", "guest", "--", "sh", "-c", "touch /go; until test -s /read; do sleep 0.1; done; cat /read")
	if got := strings.TrimSpace(read); got != "100" {
		t.Errorf("%s KiB of 100 were right", got)
	}
}

func TestFIFOsWithOneInodeNumberKeepTheirContent(t *testing.T) {
	ctx, _ := guest(t)
	harness.Check(t, multiply.Make(ctx, c, "guest", "twin_fifos", 3))
	c.Run(t, ctx, "migrate", "guest", "--to", "n2")
	got := c.Run(t, ctx, "exec", "guest", "--", "sh", "-c", `stat -c %i /many/*/0 | uniq | wc -l; for f in /many/*/0; do read -t 2 line <$f; echo "$line"; done`)
	if got != "1\n0\n1\n2\n" {
		t.Errorf("the count of inode numbers, and the lines: %q", got)
	}
}

func TestWhatCRIUWouldDropOfPipesIsRefused(t *testing.T) {
	for kind, says := range map[string]string{
		"readerless_fifos": "no process has open for reading", "nested_flight": "has not received the descriptor", "empty_in_flight": "has not received the descriptor",
		"hung_up_in_flight": "has not received the descriptor", "orphan_in_flight": "has not received the descriptor", "empty_before_the_end": "unread empty message",
	} {
		t.Run(kind, func(t *testing.T) {
			ctx, _ := guest(t)
			harness.Check(t, multiply.Make(ctx, c, "guest", kind, 1))
			if found := blockers(t, ctx); len(found) != 1 || !strings.Contains(found[0].Reason, says) {
				t.Errorf("blockers: %v", found)
			}
		})
	}
}

// The host's end keeps the content, to which a restore would add it again.
func TestUnreadDataInAFIFOOfTheHostIsRefused(t *testing.T) {
	ctx, _ := guest(t)
	dir := t.TempDir()
	harness.Check(t, errors.Join(os.Chmod(dir, 0o755), unix.Mkfifo(dir+"/fifo", 0o600)))
	fifo, err := os.OpenFile(dir+"/fifo", os.O_RDWR, 0)
	harness.Check(t, err)
	defer fifo.Close()
	c.Run(t, ctx, "stop", "guest", "--fast")
	c.Run(t, ctx, "set", "guest", "--bind", dir+":/mnt")
	c.Run(t, ctx, "start", "guest")
	c.Run(t, ctx, "exec", "guest", "--", "sh", "-c", `mkdir /other /mnt/own; mount --bind /mnt /other; mount -t tmpfs t /mnt/own; mkfifo /mnt/own/fifo /mnt/gone
		exec 3<>/other/fifo 4<>/mnt/own/fifo 5<>/mnt/gone; rm /mnt/gone; echo once >&3; echo >&4; echo >&5; setsid sleep 1000 </dev/null >/dev/null 2>&1 &`)
	if r, err := c.CLI(ctx, "suspend", "guest"); r.Code == 0 || !strings.Contains(r.Stderr, "FIFO of a bind mount") {
		t.Fatalf("%+v, %v", r, err)
	}
	_, err = fifo.Read(make([]byte, 9))
	harness.Check(t, err)
	c.Run(t, ctx, "suspend", "guest")
}
