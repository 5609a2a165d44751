package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// ShortLeases are flags of vzmaster with which a dead node is noticed after 6 s, and not after 15.
var ShortLeases = []string{"--lease", "6s", "--report-period", "500ms", "--fence-grace", "1s"}

// Suite is a lab for tests: for all of a package, or for one.
type Suite struct {
	Lab       lab.Config
	Traps     string   // if set, the daemons have failpoints, and look for them in this directory below /run
	Templates []string // of scripts/deps.sh
	Built     string   // a further template, which the package's testdata/template.sh makes from busybox
	Programs  string   // if set, the daemons and the CLI are those of this directory
	// Up replaces [Up].
	Up func(context.Context, lab.Config) (*Cluster, error)
	// Run replaces [testing.M.Run].
	Run func() (code int, err error)
}

// Main is a package's TestMain. It sets *c before the tests run, and fails if the lab leaves anything behind.
func (s Suite) Main(m *testing.M, c **Cluster) {
	code, err := s.run(m, c)
	if err != nil {
		fmt.Fprintf(os.Stderr, "lab %s: %v\n", s.Lab.Name, err)
		code = max(code, 1)
	}
	os.Exit(code)
}

func (s Suite) run(m *testing.M, into **Cluster) (code int, err error) {
	c, err := s.Open()
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, c.Close(code != 0 || err != nil)) }()
	if *into = c; s.Run != nil {
		return s.Run()
	}
	return m.Run(), nil
}

// Start brings the lab up for one test, which fails if the lab leaves anything behind.
func (s Suite) Start(t testing.TB) *Cluster {
	t.Helper()
	c, err := s.Open()
	Check(t, err)
	t.Cleanup(func() {
		if err := c.Close(t.Failed()); err != nil {
			t.Error(err)
		}
	})
	return c
}

// Open brings the lab up for a caller that closes it.
func (s Suite) Open() (*Cluster, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	bin, err := BinDir()
	if err != nil {
		return nil, err
	}
	s.Lab.Ephemeral = true
	if s.Traps != "" {
		s.Lab.BinDir, s.Lab.Env = filepath.Join(bin, cmp.Or(os.Getenv(daemonsEnv), "failpoints")), append(s.Lab.Env, failpoint.Env+"=/run/"+s.Traps)
	}
	s.Lab.BinDir = cmp.Or(s.Programs, s.Lab.BinDir)
	if s.Up == nil {
		s.Up = Up
	}
	c, err := s.Up(ctx, s.Lab)
	if err != nil {
		return nil, err
	}
	c.cliDir = cmp.Or(s.Programs, c.cliDir)
	if err = c.ImportTemplates(ctx, s.Templates...); err == nil && s.Built != "" {
		err = c.buildTemplate(ctx, s.Built)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close(true))
	}
	return c, nil
}

func (c *Cluster) buildTemplate(ctx context.Context, name string) error {
	dir, err := os.MkdirTemp("", name)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if out, err := exec.CommandContext(ctx, "testdata/template.sh", filepath.Join(TemplateDir(), "busybox.tar"), dir).CombinedOutput(); err != nil {
		return fmt.Errorf("build the template: %w: %s", err, out)
	}
	_, err = c.Must(ctx, "template", "import", name, filepath.Join(dir, name+".tar"))
	return err
}
