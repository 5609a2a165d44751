package backup

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// webhook is a server on the lab's LAN, and the target "hook".
type webhook struct {
	site
	down atomic.Bool
	mu   sync.Mutex
	got  []cluster.Notification
}

func (s site) webhook() *webhook {
	h := &webhook{site: s}
	l, err := s.Lab.ListenOnLAN()
	harness.Check(s.t, err)
	go http.Serve(l, h)
	file := s.file("url")
	harness.Check(s.t, os.WriteFile(file, fmt.Appendf(nil, "http://%s/s3cret\n", l.Addr()), 0o600))
	s.run(0, "notify set hook --url-file", file)
	s.t.Cleanup(func() {
		l.Close()
		s.run(0, "notify delete hook")
	})
	return h
}

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m struct{ Notifications []cluster.Notification }
	if h.down.Load() || r.URL.Path != "/s3cret" || json.NewDecoder(r.Body).Decode(&m) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.got = append(h.got, m.Notifications...)
}

// told waits until it has exactly n notifications of a topic.
func (h *webhook) told(topic cluster.Topic, n int) {
	h.t.Helper()
	h.await(fmt.Sprintf("%d of %s", n, topic), func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if got := slices.DeleteFunc(slices.Clone(h.got), func(n cluster.Notification) bool { return n.Topic != topic }); len(got) != n {
			return fmt.Errorf("it has %+v", got)
		}
		return nil
	})
}

func testNotifications(s site) {
	s.small("web")
	s.run(4, "backup web --repository earlier")
	h := s.webhook()
	s.run(0, "notify test hook")
	h.told(cluster.TopicTest, 1)

	// The same leader tries again.
	h.down.Store(true)
	s.run(0, "evacuate n3")
	s.awaitOutput("notification-failed", "verify -j")
	h.down.Store(false)
	h.told(cluster.TopicMaintenanceEnded, 1)
	h.told(cluster.TopicBackupFailed, 0)

	// The next leader sends what is pending, and only that.
	h.down.Store(true)
	s.run(4, "backup web --repository unknown")
	s.awaitOutput("503", "notify list")
	if shown := s.run(4, "notify test hook") + s.run(0, "notify list -j") + s.run(0, "audit list -j"); strings.Contains(shown, "s3cret") || strings.Contains(shown, "sealed") {
		s.t.Error("a secret is shown")
	}
	var status cluster.Status
	harness.Check(s.t, s.JSON(s.ctx, &status, "status"))
	harness.Check(s.t, s.Lab.KillNow(status.Leader))
	h.down.Store(false)
	h.told(cluster.TopicBackupFailed, 1)
	h.told(cluster.TopicMaintenanceEnded, 1)
	s.await("the start of "+status.Leader, func() error { return s.Lab.Start(status.Leader) })
	s.run(0, "restore n3")
	h.told(cluster.TopicMaintenanceEnded, 2)
}
