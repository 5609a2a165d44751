package switching

import (
	"context"
	"errors"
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

var c *harness.Cluster

func TestMain(m *testing.M) {
	harness.Suite{
		Lab:       lab.Config{Name: "switching", Masters: 1, Nodes: 2},
		Templates: []string{"busybox", "debian-12-systemd"},
		Run: func() (int, error) {
			var err error
			if env, err = environ(c); err != nil {
				return 1, err
			}
			return m.Run(), nil
		},
	}.Main(m, &c)
}

func environ(c *harness.Cluster) ([]string, error) {
	bin, binErr := harness.BinDir()
	data, dataErr := filepath.Abs("testdata")
	env, err := c.Lab.Environ()
	env = append(env, "PATH="+bin+":"+data+"/bin:"+os.Getenv("PATH"), "DATA="+data, "TEMPLATES="+harness.TemplateDir(), "VZ_OPENVZ_DIR=etc")
	return env, errors.Join(binErr, dataErr, err)
}

// step is a line of the shell, its exit code, and a pattern for its output and errors. "..." before a line repeats it until it is right.
type step struct {
	line string
	code int
	want string
}

// play runs steps in one directory.
func play(t *testing.T, steps []step) { playIn(t.Context(), t, t.TempDir(), steps) }

func playIn(ctx context.Context, t *testing.T, dir string, steps []step) {
	for _, s := range steps {
		line, patient := strings.CutPrefix(s.line, "... ")
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
			ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
			cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", line)
			cmd.Dir, cmd.Env, cmd.WaitDelay = dir, append(os.Environ(), env...), time.Second
			out, _ := cmd.CombinedOutput()
			cancel()
			code := cmd.ProcessState.ExitCode()
			if strings.Contains(string(out), " s of downtime") {
				t.Logf("%s", out)
			}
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
