package restic

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestEnv(t *testing.T) {
	const clean = "A=/srv/repo\nB=p$w#=\n"
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(clean)
	for _, text := range []string{
		clean, strings.TrimSpace(clean), "\ufeff" + clean, utf16, strings.ReplaceAll(clean, "\n", "\r\n"), strings.ReplaceAll(clean, "\n", "\r"),
		"# offsite\n\n  export A = /srv/repo  # NFS\nB='p$w#='\n", "A=\"/srv/repo\" # NFS\n\tB=\"p$w#=\"\t\n",
	} {
		if got, err := parseEnv([]byte(text)); err != nil || !slices.Equal(got, []string{"A=/srv/repo", "B=p$w#="}) {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
	for _, text := range []string{"A=1\nsecret", "A=1\nB='secret", "A=1\nB='sec'ret"} {
		if _, err := parseEnv([]byte(text)); err == nil || !strings.Contains(err.Error(), "line 2") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzEnv(f *testing.F) {
	f.Add([]byte("export A='b' # c\r\nD=e"))
	f.Fuzz(func(t *testing.T, b []byte) {
		env, _ := parseEnv(b)
		for _, e := range env {
			if strings.Index(e, "=") < 1 || strings.ContainsAny(e, "\x00\n") {
				t.Errorf("%q", e)
			}
		}
	})
}

// A writer that fails closes restic's input just as the death of the agent does.
func TestHalfABackupIsNotRecorded(t *testing.T) {
	if _, err := exec.LookPath("restic"); err != nil {
		t.Skip("needs restic")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "r.env"), []byte("RESTIC_PASSWORD=x\nRESTIC_REPOSITORY="+dir+"/repo"), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Open(dir, "r", dir+"/cache")
	if err == nil {
		_, err = r.run(t.Context(), []string{"init"}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken")
	for recorded, end := range []error{broken, nil} {
		_, err = r.Backup(t.Context(), cluster.Container{CTID: "101"}, func(w io.Writer) error {
			_, err := w.Write(make([]byte, 3<<20))
			return errors.Join(err, end)
		})
		if found, _ := os.ReadDir(dir + "/repo/snapshots"); !errors.Is(err, end) || len(found) != recorded {
			t.Fatalf("after %v: %v, and %d snapshots", end, err, len(found))
		}
	}
}
