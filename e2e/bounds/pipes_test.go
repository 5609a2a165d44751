package bounds

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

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
			if refused := r.Code != 0 && strings.Contains(r.Stderr, "fs.pipe-user-pages-soft"); refused != (n > most) {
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
