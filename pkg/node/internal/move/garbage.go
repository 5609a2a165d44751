package move

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// freezeGarbage is how many bytes more than usual the agent may allocate around a freeze before it collects them.
const freezeGarbage = 64 << 20

// postponed undoes the last change of the collector's setting, which is the whole process's.
var postponed struct {
	sync.Mutex
	restore func()
}

// beforeFreeze keeps the garbage collector and the measuring of disks out of the freeze that is about to begin.
func (e *Engine) beforeFreeze() {
	postponeCollection()
	e.meters.PauseWalks(time.Second)
}

// postponeCollection collects now, and next only after freezeGarbage. From then on the usual setting holds again.
func postponeCollection() {
	postponed.Lock()
	defer postponed.Unlock()
	if postponed.restore != nil {
		postponed.restore()
	}
	runtime.GC()
	now := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(now)
	const leastHeap = 4 << 20 // the runtime's
	usual, live := int(now[0].Value.Uint64()), max(now[1].Value.Uint64(), leastHeap)
	if usual < 0 { // GOGC=off
		return
	}
	debug.SetGCPercent(usual + int(100*freezeGarbage/live))
	postponed.restore = sync.OnceFunc(func() { debug.SetGCPercent(usual) })
	runtime.AddCleanup(new(*int), func(restore func()) { restore() }, postponed.restore)
}
