package pull

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// shell is a user of the lab, with a home directory and one server.
type shell struct {
	*testing.T
	c     *harness.Cluster
	front *front
	home  string
	env   []string
}

func newShell(t *testing.T, c *harness.Cluster, f *front, remotes string) *shell {
	home := t.TempDir()
	return &shell{t, c, f, home, append(must(c.Lab.Environ()), "PATH="+os.Getenv("PATH"), "HOME="+home, "SSL_CERT_FILE="+f.trust, "VZ_REMOTES="+remotes)}
}

func (s *shell) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.Context(), s.c.Program(), args...)
	cmd.Env = s.env
	return cmd
}

// run checks a command's exit code, and its output and errors against a pattern.
func (s *shell) run(code int, want string, args ...string) {
	s.Helper()
	cmd := s.command(args...)
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !regexp.MustCompile("(?s)"+want).Match(out) {
		s.Fatalf("%q: exit %d, want %d and %q:\n%s", args, cmd.ProcessState.ExitCode(), code, want, out)
	}
	s.Logf("%q\n%s", args, out)
}

// pullTwice kills a pull, and checks that the second does not fetch the same bytes again.
func (s *shell) pullTwice(source string, size int64) {
	s.Helper()
	const slack = 1 << 20 // for buffers and documents
	s.front.hold.Store(true)
	s.front.sent.Store(0)
	cmd := s.command("template", "pull", source)
	check(cmd.Start())
	select {
	case <-s.front.held:
	case <-time.After(time.Minute):
		s.Fatal("no download")
	}
	check(harness.Poll(s.Context(), "what was sent", time.Minute, func() error {
		for _, file := range must(filepath.Glob(s.home + "/.cache/vzcluster/downloads/*/blobs/*/*")) {
			if must(os.Stat(file)).Size() > holdAt-slack {
				return nil
			}
		}
		return errors.New("not written yet")
	}))
	check(cmd.Process.Kill())
	_ = cmd.Wait()
	s.run(0, `resuming at .*was pulled`, "template", "pull", source)
	if sent := s.front.sent.Load(); sent < size || sent >= size+2*slack {
		s.Errorf("%d bytes were sent for %d", sent, size)
	}
	if left := must(os.ReadDir(s.home + "/.cache/vzcluster/downloads")); len(left) > 0 {
		s.Errorf("left %v", left)
	}
}

// boots runs a container of a template until the script succeeds in it.
func (s *shell) boots(template, script string) {
	s.Helper()
	s.run(0, "runs", "create", "pulled", "--ostemplate", template, "--start")
	check(harness.Poll(s.Context(), script, time.Minute, func() error { return s.command("exec", "pulled", script).Run() }))
	s.run(0, "gone", "destroy", "pulled", "--force")
}

const systemdRuns = `test "$(systemctl is-system-running)" = running && grep -q ^13 /etc/debian_version`

func TestRealImageServers(t *testing.T) {
	c := harness.Suite{Lab: lab.Config{Name: "pull", Masters: 1, Nodes: 1}}.Start(t)
	debian, busybox := filepath.Join(harness.TemplateDir(), "debian-13-systemd.tar"), filepath.Join(harness.TemplateDir(), "busybox.tar")

	t.Run("simplestreams", func(t *testing.T) {
		tree := streamsTree(t, debian, busybox)
		f := newFront(t, http.FileServer(http.Dir(tree)))
		s := newShell(t, c, f, "images="+f.URL)
		s.run(0, `^images:busybox/squashfs/default\nimages:busybox/unified/default\nimages:debian/13/default\n$`, "template", "search", "-1")
		s.pullTwice("images:debian/13", must(os.Stat(tree+"/../big.squashfs")).Size())
		s.boots("debian-13", systemdRuns)
		for _, form := range []string{"squashfs", "unified"} {
			s.run(0, "was pulled", "template", "pull", f.URL+"#busybox/"+form)
			s.run(0, "is up to date", "template", "pull", "images:busybox/"+form)
			s.boots("busybox-"+form, "grep -q works /www/index.html")
		}
		s.run(4, "other content", "template", "pull", "images:busybox/unified", "debian-13")
	})

	for _, kind := range []string{"password", "token"} {
		t.Run(kind, func(t *testing.T) {
			f := startRegistry(t, kind == "token")
			host := f.Listener.Addr().String()
			root, script := busybox, "grep -q works /www/index.html"
			if kind == "token" {
				root, script = debian, systemdRuns
			}
			var index v1.ImageIndex = empty.Index
			layer := must(tarball.LayerFromFile(root, tarball.WithCompressedCaching))
			for _, arch := range []string{"arm64", "amd64"} {
				image := must(mutate.AppendLayers(must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch})), layer))
				index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}})
			}
			repo := "team/" + kind
			check(remote.WriteIndex(must(name.ParseReference(host+"/"+repo+":1")), index, remote.WithTransport(f.Client().Transport),
				remote.WithAuth(&authn.Basic{Username: user, Password: password})))

			s := newShell(t, c, f, "lab=oci://"+host)
			s.run(6, "docker login", "template", "pull", "lab:"+repo+":1")
			s.login(host)
			s.run(0, "^lab:"+repo+"\n$", "template", "search", "-1", "lab:")
			s.run(0, "^SOURCE\nlab:"+repo+":1\n$", "template", "search", "lab:"+repo)
			s.run(3, "manifest unknown", "template", "pull", "lab:"+repo)
			if kind == "token" {
				s.pullTwice(host+"/"+repo+":1", must(layer.Size()))
			} else {
				s.run(0, "was pulled", "template", "pull", host+"/"+repo+":1")
				s.run(0, "is up to date", "template", "pull", "lab:"+repo+"@"+must(index.Digest()).String(), kind+"-1")
			}
			s.boots(kind+"-1", script)
		})
	}
}
