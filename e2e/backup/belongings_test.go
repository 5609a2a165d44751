package backup

import (
	"strings"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// warns expects success, and these texts on stderr.
func (s site) warns(line string, texts ...string) {
	s.t.Helper()
	r, err := s.CLI(s.ctx, strings.Fields(line)...)
	if harness.Check(s.t, err); r.Code != 0 {
		s.t.Fatalf("%s: %+v", line, r)
	}
	s.t.Logf("$ vzctl-cluster %s\n%s", line, r.Stderr)
	for _, text := range texts {
		if !strings.Contains(r.Stderr, text) {
			s.t.Errorf("%s does not say %q", line, text)
		}
	}
}

func testBelongings(s site) {
	s.repository("beside")
	s.run(0, "network create edge --driver vxlan --subnet 10.213.0.0/24 --nat --nat-address 10.77.8.1")
	defer func() {
		s.clear()
		s.run(0, "network remove edge")
	}()
	s.small("web", "--network", "edge", "--ipadd", "auto")
	s.run(0, "network forward add edge 80 web:8080")
	s.run(0, "network forward add edge 53 web --protocol udp")
	s.run(0, "backup-schedule set web --repository beside --schedule @yearly --keep-last 3")
	file, forwards := s.file("web.tar.zst"), s.run(0, "network forward list")
	s.run(0, "backup web --output", file)
	s.run(0, "backup web --repository beside")
	s.equal("tar's complaints", s.host("sh", "-ec", "tar -tf $0 2>&1 >/dev/null", file), "")
	s.warns("destroy web --force --dry-run", "80/tcp")
	for _, from := range []string{file, "--repository beside web"} {
		s.warns("destroy web --force", "53/udp", "80/tcp")
		s.warns("restore-backup --start "+from, "80/tcp")
		if now, b := s.run(0, "network forward list"), s.record("web").Backups; now != forwards || b.Schedule != "@yearly" || b.Keep.Last != 3 {
			s.t.Errorf("from %s it has the schedule %+v and the forwards\n%s", from, b, now)
		}
	}

	// A copy gets no port by itself, and keeps the one that it was given.
	s.run(0, "destroy web --force")
	const advice = "network forward add edge 53 900:53 --protocol udp"
	s.warns("restore-backup --as 900 --ipadd 10.213.0.99/24 "+file, advice)
	s.run(0, advice)
	s.warns("restore-backup "+file, "53/udp is forwarded to container 900")
	s.contains(s.run(0, "network forward list"), ":8080")
}
