package cgstat

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestBothVersions(t *testing.T) {
	for controllers, files := range map[string]map[string]string{
		"": {"cgroup.freeze": "0", "cpu.stat": "usage_usec 7\nuser_usec 5", "memory.current": "100", "pids.current": "3",
			"memory.stat": "anon 10\n" + strings.Repeat("anon_thp 99\n", 400) + "shmem 20", "io.stat": "8:0 rbytes=1 wbytes=2 rios=9\n8:16 rbytes=4 wbytes=4"},
		",freezer,cpuacct,memory,pids,blkio": {"freezer.state": "THAWED", "cpuacct.usage": "7000", "memory.usage_in_bytes": "100", "pids.current": "3",
			"memory.stat": "shmem 1\ntotal_rss 10\ntotal_shmem 20", "blkio.bfq.io_service_bytes_recursive": "8:0 Read 5\n8:0 Write 6\nTotal 11"},
	} {
		dir, d := t.TempDir(), Dirs{}
		for c := range strings.SplitSeq(controllers, ",") {
			d[c] = dir
		}
		_, errPoller := d.Poller()
		if _, err := d.CPU(); err == nil || errPoller == nil {
			t.Error("a removed cgroup is not noticed")
		}
		for name, content := range files {
			if err := os.WriteFile(dir+"/"+name, []byte(content+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		p, err := d.Poller()
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint([]any{p.Thawed(), fmt.Sprint(p.CPU()), fmt.Sprint(d.CPU()), fmt.Sprint(d.Memory()), d.Pids(), fmt.Sprint(d.IO())})
		if want := "[true 7000 <nil> 7000 <nil> 100 30 3 5 6]"; got != want {
			t.Errorf("controllers %q: got %s, want %s", controllers, got, want)
		}
		p.Close()
		if _, err := p.CPU(); err == nil || p.Thawed() {
			t.Error("a closed poller answers")
		}
	}
}

func FuzzSum(f *testing.F) {
	f.Add("anon 1\nanon")
	f.Fuzz(func(t *testing.T, s string) {
		if got, want := sum(s+"\nanon 5", "anon"), sum(s, "anon")+5; got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	})
}
