package masters

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// useReleasedCLI has a release's CLI work with masters and agents of this version.
func useReleasedCLI(t *testing.T, ctx context.Context, c *harness.Cluster, format int) {
	run := func(line string, more ...string) string {
		t.Helper()
		return c.Run(t, ctx, append(strings.Fields(line), more...)...)
	}
	run("create scripted --ostemplate busybox --on n1 --cpus 0.05 --ram 64M --diskspace 64M --start")
	run("set scripted --ram 96M")
	run("exec scripted -- sh -c", "echo memory >/dev/shm/data")
	for _, move := range []struct {
		to, flag string
		throttle bool
	}{{"n2", "--throttle=false", false}, {"n1", "--throttle", true}, {"n2", "", format >= cluster.Format5}} {
		var m cluster.Migration
		harness.Check(t, c.JSON(ctx, &m, strings.Fields("migrate scripted --to "+move.to+" "+move.flag)...))
		if m.Phase != cluster.PhaseDone || m.Throttle != move.throttle {
			t.Errorf("migrate %s: %s, with throttle %v", move.flag, m.Phase, m.Throttle)
		}
	}
	if got := run("exec scripted -- cat /dev/shm/data"); got != "memory\n" {
		t.Errorf("its memory has %q", got)
	}
	if ct, err := c.Container(ctx, "scripted"); err != nil || ct.Node != "n2" || ct.State != cluster.ContainerRunning {
		t.Errorf("show: %+v, %v", ct, err)
	}
	questions := map[string]string{"status": "m1", "list -a": "scripted", "node list": "n2", "node show n1": "n1", "master list": "m3",
		"template list": "busybox", "history scripted": "n2"}
	if format >= cluster.Format4 {
		run("snapshot create scripted first")
		run("backup scripted --output", filepath.Join(t.TempDir(), "scripted.tar.zst"))
		questions["snapshot list scripted"] = "first"
	}
	for line, want := range questions {
		for _, form := range []string{"", " -j"} {
			if got := run(line + form); !strings.Contains(got, want) {
				t.Errorf("%s lacks %q:\n%s", line+form, want, got)
			}
		}
	}
	if r, err := c.CLI(ctx, "start", "nobody"); err != nil || r.Code != 3 {
		t.Errorf("the start of an unknown container: %+v, %v", r, err)
	}
	run("stop scripted --force")
	run("destroy scripted --yes")
}

// useProvider has the release's provider make a network with a forwarded port, a container and a schedule. Its state must go on telling the truth,
// to the release's provider and to this one.
func useProvider(t *testing.T, ctx context.Context, c *harness.Cluster, commit string) madeByRelease {
	dir := t.TempDir()
	harness.Check(t, os.CopyFS(dir, os.DirFS("testdata/provider")))
	bash := func(script string) error {
		out, err := c.Bash(ctx, harness.Script{Dir: dir, Host: lab.ClientHost, Text: "PATH=$PATH:" + harness.Cache("opentofu/bin") + "; " + script,
			Env: []string{"HOME=" + dir, "TF_CLI_CONFIG_FILE=/dev/null", "CHECKPOINT_DISABLE=1", "TF_CLI_ARGS=-no-color", "TF_INPUT=0"}})
		t.Log(out)
		return err
	}
	install := func(from, version string) {
		harness.Check(t, bash(`install -D -t providers/vzcluster.invalid/vzcluster/vzcluster/`+version+`/linux_amd64 "`+from+`/terraform-provider-vzcluster"
			tofu init -upgrade -plugin-dir providers`))
	}
	unchanged := func() {
		t.Helper()
		harness.Check(t, harness.Poll(ctx, "the forwarded port", time.Minute, func() error { return bash("curl -sSf -m 5 http://10.77.0.200/ | grep 'It works'") }))
		harness.Check(t, bash("tofu plan -detailed-exitcode"))
	}
	install(releasedPrograms(t, commit, "provider"), "0.1.0")
	harness.Check(t, bash(`ln -s "`+harness.TemplateDir()+`/busybox.tar"; tofu apply -auto-approve`))
	unchanged()
	return madeByRelease{unchanged, func() {
		unchanged()
		install(filepath.Dir(c.Program()), "0.2.0")
		unchanged()
		harness.Check(t, bash("tofu destroy -auto-approve | grep '5 destroyed'"))
	}}
}
