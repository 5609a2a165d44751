package rootsync

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestTimeStampThatRecurs(t *testing.T) {
	p := newPair(t, t.TempDir())
	defer p.close()
	mustWrite(t, p.src+"/f", "one")
	p.round(t, false)
	age(p.s.index)
	mustWrite(t, p.src+"/f", "two")
	var st unix.Stat_t
	must(t, unix.Stat(p.src+"/f", &st))
	p.s.index.children["f"].meta = metaOf(&st) // as if the clock had passed the same tick again
	p.s.clockSetBack(time.Now().Add(time.Hour), 2*time.Hour)
	p.round(t, true)
	sameTrees(t, p)
}
