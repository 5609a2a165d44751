package swap

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// cutShort returns three volumes, which are files, as a crash after so many renames leaves them.
func cutShort(t *testing.T, renames int) (s Set) {
	for range 3 {
		dir := t.TempDir()
		v := Volume{filepath.Join(dir, "live"), filepath.Join(dir, "staged"), filepath.Join(dir, "old")}
		if err := errors.Join(os.WriteFile(v.Live, []byte("o"), 0o600), os.WriteFile(v.Staged, []byte("n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		s = append(s, v)
	}
	steps := [][2]string{{s[0].Live, s[0].Old}, {s[1].Live, s[1].Old}, {s[1].Staged, s[1].Live}, {s[2].Live, s[2].Old}, {s[2].Staged, s[2].Live}, {s[0].Staged, s[0].Live}}
	for _, step := range steps[:renames] {
		if err := os.Rename(step[0], step[1]); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func live(s Set) (all string) {
	for _, v := range s {
		b, _ := os.ReadFile(v.Live)
		all += string(b)
	}
	return all
}

func TestRepeatedAfterEachCrash(t *testing.T) {
	for renames := range 7 {
		s := cutShort(t, renames)
		if err := s.Do(t.Context()); err != nil || !s.Done() || live(s) != "nnn" {
			t.Errorf("after %d renames: %q, %v", renames, live(s), err)
		}
	}
}

func TestFailureIsUndone(t *testing.T) {
	if !failpoint.Enabled {
		t.Skip("this needs the build tag failpoints")
	}
	ctx := failpoint.With(t.Context(), func(_ context.Context, p failpoint.Point) error {
		if p == failpoint.HostLive.Before() {
			return errors.New("injected")
		}
		return nil
	})
	for renames := range 6 {
		s := cutShort(t, renames)
		if err := s.Do(ctx); err == nil || !s.Untouched() || live(s) != "ooo" {
			t.Errorf("after %d renames: %q, %v", renames, live(s), err)
		}
	}
}
