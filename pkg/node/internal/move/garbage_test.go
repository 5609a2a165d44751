package move

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

func TestOnlyOneCollectionIsPostponed(t *testing.T) {
	percent := func() uint64 {
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(s)
		return s[0].Value.Uint64()
	}
	defer debug.SetGCPercent(debug.SetGCPercent(80))
	postponeCollection()
	postponeCollection()
	if percent() <= 80 {
		t.Errorf("before the collection: %d %%", percent())
	}
	runtime.GC()
	for end := time.Now().Add(time.Minute); percent() != 80; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("after the collection: %d %%", percent())
		}
	}
}
