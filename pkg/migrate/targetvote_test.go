package migrate

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
)

// A restarted target finds the manifest that it has voted for, however many images that names.
func TestVotedManifestSurvivesARestart(t *testing.T) {
	for _, images := range []int{1, 28000} {
		cfg, a := TargetConfig{JournalDir: t.TempDir(), ImagesDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}, Attempt{ID: "1"}
		start := func() *Target {
			target, err := NewTarget(cfg, a)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = target.j.Close() })
			return target
		}
		m := Manifest{Version: manifestVersion}
		for i := range images {
			m.Files = append(m.Files, File{SetImages, fmt.Sprintf("pagemap-%d.img", 1000000+i), 1 << 20, strings.Repeat("0", 64)})
		}
		body, digest, err := m.Encode()
		if err != nil || len(body) > 4<<20 { // one message
			t.Fatalf("%d bytes, %v", len(body), err)
		}
		first := start()
		first.vote = voteRecord{Digest: digest, Manifest: body}
		if err := os.Mkdir(first.consoleDir(), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := first.journalVote(t.Context()); err != nil {
			t.Fatal(err)
		}
		_ = first.j.Close()
		second := start()
		if got, err := second.votedManifest(); err != nil || len(got.Files) != images {
			t.Fatalf("of %d images: %v", images, err)
		}
		if err := os.WriteFile(second.longManifest(), []byte(`{"version":2}`), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := second.votedManifest(); err == nil && len(got.Files) != images {
			t.Error("another manifest was taken")
		}
	}
}
