package openvz

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// env points the programs at the lab.
var env []string

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e/openvz:", err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	c, err := harness.Up(ctx, lab.Config{Name: "openvz", Masters: 1, Nodes: 2, Ephemeral: true})
	if err != nil {
		return 1, err
	}
	defer func() {
		if closeErr := c.Close(code != 0 || err != nil); err == nil {
			err = closeErr
		}
	}()
	for _, name := range []string{"busybox", "debian-12-systemd"} {
		if _, err := c.Must(ctx, "template", "import", name, filepath.Join(harness.TemplateDir(), name+".tar")); err != nil {
			return 1, err
		}
	}
	bin, err := harness.BinDir()
	if err == nil {
		env, err = c.Lab.Environ()
	}
	env = append(env, "PATH="+bin+":"+os.Getenv("PATH"), "TEMPLATES="+harness.TemplateDir(), "VZ_OPENVZ_DIR=etc")
	if err != nil {
		return 1, err
	}
	return m.Run(), nil
}

// step is a line of the shell, its exit code, and a pattern for its output and errors. "..." before a line repeats it until it is right.
type step struct {
	line string
	code int
	want string
}

// play runs steps in one directory.
func play(t *testing.T, steps []step) {
	dir := t.TempDir()
	for _, s := range steps {
		line, patient := strings.CutPrefix(s.line, "... ")
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", line)
			cmd.Dir, cmd.Env, cmd.WaitDelay = dir, append(os.Environ(), env...), time.Second
			out, _ := cmd.CombinedOutput()
			cancel()
			code := cmd.ProcessState.ExitCode()
			if code == s.code && regexp.MustCompile("(?s)"+s.want).MatchString(strings.TrimRight(string(out), "\n")) {
				break
			}
			if !patient || time.Now().After(deadline) {
				t.Errorf("%s\nexit %d, want %d and %q:\n%s", line, code, s.code, s.want, out)
				break
			}
		}
	}
	t.Logf("%d command lines", len(steps))
}
