package restic

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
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
