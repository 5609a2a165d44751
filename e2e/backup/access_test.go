package backup

import (
	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// No user of a host gets to a container's files, wherever they lie. Unprivileged containers start, migrate and resume all the same.
func testClosedToUsers(s site) {
	s.small("plain")
	s.small("image", "--layout", "image")
	s.small("shared", "--storage", "shared")
	s.small("trusted", "--privileged")
	s.run(0, "snapshot create plain a --memory")
	s.run(0, "suspend image")
	harness.Check(s.t, s.Exposed(s.ctx, "n1"))
	s.run(0, "resume image")

	for _, name := range []string{"plain", "image", "shared"} {
		trap := s.trap("n2", failpoint.TargetRestore.Before(), failpoint.Hold)
		wait := s.start("migrate --to n2", name)
		harness.Check(s.t, trap.Wait(s.ctx))
		err := s.Exposed(s.ctx, "n2")
		harness.Check(s.t, trap.Release())
		wait(0)
		harness.Check(s.t, err)
		s.holds(name, "one", "one")
	}
	harness.Check(s.t, s.Exposed(s.ctx, "n2"))
}
