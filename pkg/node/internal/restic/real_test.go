package restic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// bench is a directory with the repository "r" and one version of restic.
type bench struct {
	*testing.T
	dir, program string
}

// eachVersion runs f with the host's restic and with Debian 13's, which scripts/deps.sh provides.
func eachVersion(t *testing.T, f func(bench)) {
	t.Parallel()
	trixie := filepath.Join(cmp.Or(os.Getenv("VZ_CACHE"), "/var/cache/vzcluster"), "restic", "trixie", "restic")
	for name, program := range map[string]string{"host": "restic", "trixie": trixie} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(program); err != nil {
				t.Skip("needs restic: make deps NEEDS=restic")
			}
			f(bench{t, t.TempDir(), program})
		})
	}
}

func (b bench) open(env string) *Repository {
	check(b.T, os.WriteFile(filepath.Join(b.dir, "r.env"), []byte(env), 0o600))
	r, err := Open(b.dir, "r", b.dir+"/cache")
	check(b.T, err)
	r.program = b.program
	return r
}

func (b bench) create() *Repository {
	r := b.open("RESTIC_PASSWORD=x\nRESTIC_REPOSITORY=" + b.dir + "/repo")
	_, err := r.run(b.Context(), []string{"init"}, nil)
	check(b.T, err)
	return r
}

func (b bench) has(kind string, want int) {
	b.Helper()
	if found, _ := os.ReadDir(filepath.Join(b.dir, "repo", kind)); len(found) != want {
		b.Fatalf("%d %s, want %d", len(found), kind, want)
	}
}

var ct = cluster.Container{CTID: "101"}

// some writes more than any buffer holds, so that restic has its lock when it returns.
func some(w io.Writer) error {
	_, err := w.Write(make([]byte, 5<<20))
	return err
}

func TestFailedBackupIsNotRecorded(t *testing.T) {
	eachVersion(t, func(b bench) {
		r, broken := b.create(), errors.New("broken")
		if _, err := r.Backup(b.Context(), ct, func(w io.Writer) error { return errors.Join(some(w), broken) }); !errors.Is(err, broken) {
			b.Fatal(err)
		}
		b.has("snapshots", 0)
		b.has("locks", 0)

		ctx, cancel := context.WithCancel(b.Context())
		_, err := r.Backup(ctx, ct, func(w io.Writer) error {
			err := some(w)
			cancel()
			return errors.Join(err, ctx.Err())
		})
		if !errors.Is(err, context.Canceled) {
			b.Fatal(err)
		}
		b.has("snapshots", 0)
		b.has("locks", 0)

		// Of an empty input 0.18 records a snapshot, and fails.
		if _, err := r.Backup(b.Context(), ct, func(io.Writer) error { return nil }); err == nil {
			b.Fatal("an empty backup has succeeded")
		}
		b.has("snapshots", 0)
	})
}

func TestPruneThatIsInterruptedAtOnceLeavesNoLock(t *testing.T) {
	eachVersion(t, func(b bench) {
		r := b.create()
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		go func() {
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				if locks, _ := filepath.Glob(b.dir + "/repo/locks/" + strings.Repeat("?", 64)); len(locks) > 0 {
					cancel()
				}
			}
		}()
		b.Log(r.Prune(ctx))
		b.has("locks", 0)
	})
}

// TestAgent is the process that TestKilledAgent kills in the middle of a backup.
func TestAgent(t *testing.T) {
	dir := os.Getenv("VZ_TEST_REPOSITORY")
	if dir == "" {
		return
	}
	r, err := Open(dir, "r", dir+"/cache")
	check(t, err)
	r.program = os.Getenv("VZ_TEST_RESTIC")
	_, err = r.Backup(t.Context(), ct, func(w io.Writer) error { return errors.Join(some(w), unix.Kill(os.Getpid(), unix.SIGKILL)) })
	t.Fatal(err)
}

func TestKilledAgent(t *testing.T) {
	eachVersion(t, func(b bench) {
		r := b.create()
		agent := exec.Command(os.Args[0], "-test.run=^TestAgent$")
		agent.Env = append(os.Environ(), "VZ_TEST_REPOSITORY="+b.dir, "VZ_TEST_RESTIC="+b.program)
		if out, _ := agent.CombinedOutput(); agent.ProcessState.ExitCode() != -1 {
			b.Fatalf("%s", out)
		}
		b.has("locks", 1)
		var waited *Lock
		r.Waiting = func(l *Lock) { waited = cmp.Or(l, waited) }
		check(b.T, r.Prune(b.Context()))
		if waited == nil || waited.Exclusive {
			b.Errorf("it has waited for %v", waited)
		}
		b.has("snapshots", 0)
		b.has("locks", 0)
	})
}

func TestForgetWaitsForALiveLock(t *testing.T) {
	eachVersion(t, func(b bench) {
		r := b.create()
		other := *r
		other.Patience = 0
		_, err := r.Backup(b.Context(), ct, some)
		check(b.T, err)
		second, err := r.Backup(b.Context(), ct, some)
		check(b.T, err)
		e := cluster.Expiry{CTID: ct.CTID, Keep: cluster.Retention{Last: 1}, ResticID: second.ID}
		_, err = r.Backup(b.Context(), ct, func(w io.Writer) error {
			check(b.T, errors.Join(some(w), other.RemoveStaleLocks(b.Context())))
			host, _ := os.Hostname()
			if _, err := other.Forget(b.Context(), e); err == nil || !strings.Contains(err.Error(), "restic lock of PID") || !strings.Contains(err.Error(), host) {
				b.Errorf("forget during a backup: %v", err)
			}
			return nil
		})
		check(b.T, err)
		if v, err := r.Forget(b.Context(), e); len(v.Remove) != 1 || !v.Found || err != nil {
			b.Errorf("%+v: %v", v, err)
		}
		e.Created = time.Now() // a later container with this CTID
		if v, err := r.Forget(b.Context(), e); len(v.Remove) != 0 || v.Found || err != nil {
			b.Errorf("of another container: %+v: %v", v, err)
		}
		b.has("snapshots", 2)
	})
}

func TestSecretsStayOutOfErrors(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	host := server.Listener.Addr().String()
	eachVersion(t, func(b bench) {
		file := filepath.Join(b.dir, "address")
		check(b.T, os.WriteFile(file, []byte("rest:http://u:Qpass/Qword@"+host+"/x\n"), 0o600))
		cases := []string{
			"RESTIC_REPOSITORY_FILE=" + file,
			fmt.Sprintf("RESTIC_REPOSITORY=rest:http://%s/Qword@%[1]s/x", host), // a password that begins with digits passes for a port
			"RESTIC_REPOSITORY=rest:http://" + host + "/x?token=Qpass",
			"RESTIC_REPOSITORY=" + b.dir + "\nRESTIC_PASSWORD_COMMAND=sh -c 'echo Qpass >&2; false'",
			"RESTIC_REPOSITORY=" + b.dir + "\nOTHER=Qpass&Qword\nRESTIC_PASSWORD_COMMAND=sh -c 'env >&2; false'",
		}
		// None of these parses as an address, so that no name is looked up.
		for _, password := range []string{"Qpass/Qword", "Qpass%Qword", "Qpass#Qword", "Qpass?Qword", `Qpass"Q\word`, "Qpass Qwörd", "Qpass%51word/"} {
			cases = append(cases, "RESTIC_REPOSITORY=rest:http://u:"+password+"@"+host+"/x")
		}
		for _, env := range cases {
			_, err := b.open("RESTIC_PASSWORD=x\n"+env).Backup(b.Context(), ct, some)
			if err == nil || strings.Contains(strings.ReplaceAll(err.Error(), b.dir, ""), "%Q") || containsAny(err.Error(), "Qpass", "Qw", "51word", `\word`) {
				b.Errorf("%s: %v", env, err)
			}
			b.Log(err)
		}
	})
}

func containsAny(text string, words ...string) bool {
	for _, w := range words {
		if strings.Contains(text, w) {
			return true
		}
	}
	return false
}

func TestRedact(t *testing.T) {
	s := secretsOf([]string{"RESTIC_REPOSITORY=s3:https://vault/b", "RESTIC_PASSWORD=x", "AWS_SECRET_ACCESS_KEY=a/b+c<d", "AWS_DEFAULT_REGION=west"})
	const text = `exit x: a/b+c<d a%2Fb%2Bc%3Cd a/b+c\u003cd YS9iK2M8ZA at https://vault/b in west`
	if got, want := s.redact(text), `exit ***: *** *** *** *** at https://vault/b in west`; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestRedactPasswordTakenForAHost(t *testing.T) {
	s := secretsOf([]string{"RESTIC_REPOSITORY=rest:http://u:Qpass@Qword/@vault/x"})
	if got := s.redact(`Head "http://u:***@Qword/@vault/x/config": dial tcp: lookup Qword: no such host`); strings.Contains(got, "Q") {
		t.Error(got)
	}
}

func FuzzRedact(f *testing.F) {
	f.Add("pa/ss%")
	f.Fuzz(func(t *testing.T, tail string) {
		address := "rest:http://u:Qpass" + tail + "@host/x"
		if got := secretsOf([]string{"RESTIC_REPOSITORY=" + address}).redact(fmt.Sprintf("%s %[1]q", address)); strings.Contains(got, "Qpass") && !strings.Contains(tail, "\n") {
			t.Errorf("%q", got)
		}
	})
}
