package harness

import (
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

// Suite is the lab that the tests of one package share.
type Suite struct {
	Lab       lab.Config
	Traps     string   // if set, the daemons have failpoints, and look for them in this directory below /run
	Templates []string // of make deps
	Built     string   // a further template, which the package's testdata/template.sh makes from busybox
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
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	bin, err := BinDir()
	if err != nil {
		return 1, err
	}
	s.Lab.Ephemeral, s.Lab.KeeperArgv = true, []string{filepath.Join(bin, "vzlab"), "host-init"}
	if s.Traps != "" {
		s.Lab.BinDir, s.Lab.Env = filepath.Join(bin, "failpoints"), append(s.Lab.Env, failpoint.Env+"=/run/"+s.Traps)
	}
	c, err := Up(ctx, s.Lab)
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, c.Close(code != 0 || err != nil)) }()
	for _, name := range s.Templates {
		if _, err := c.Must(ctx, "template", "import", name, filepath.Join(TemplateDir(), name+".tar")); err != nil {
			return 1, err
		}
	}
	if s.Built != "" {
		if err := c.buildTemplate(ctx, s.Built); err != nil {
			return 1, err
		}
	}
	if *into = c; s.Run != nil {
		return s.Run()
	}
	return m.Run(), nil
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
