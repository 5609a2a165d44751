package console

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
)

// A reader that keeps up gets every byte once, through rotations and moves.
func TestFollowing(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		must := func(err error) {
			if err != nil {
				rt.Fatal(err)
			}
		}
		k := NewClient(hostconfig.Config{DataDir: t.TempDir()})
		var written, read []byte
		var after string
		look := func(limit int64) int {
			part, err := k.Read("101", after, limit)
			if must(err); part.Gap || int64(len(part.Data)) > limit {
				rt.Fatalf("%d bytes, gap %v", len(part.Data), part.Gap)
			}
			read, after = append(read, part.Data...), part.Cursor
			return len(part.Data)
		}
		write := func() {
			text := fmt.Appendf(nil, "%d%s\n", len(written), bytes.Repeat([]byte("."), rapid.IntRange(0, 2*headSize).Draw(rt, "size")))
			written = append(written, text...)
			must(appendLog(k.LogFile("101"), text))
		}
		look(1)
		for range rapid.IntRange(1, 12).Draw(rt, "steps") {
			switch write(); rapid.SampledFrom([]string{"write", "look", "rotate", "move"}).Draw(rt, "step") {
			case "look":
				look(rapid.Int64Range(1, 3*headSize).Draw(rt, "limit"))
			case "rotate":
				look(LogLimit)
				write()
				must(os.Rename(k.LogFile("101"), k.LogFile("101")+rotated))
			case "move":
				look(LogLimit)
				write()
				from := k.LogFile("101")
				k = NewClient(hostconfig.Config{DataDir: t.TempDir()})
				look(LogLimit) // before the log has arrived
				must(os.MkdirAll(filepath.Dir(k.LogFile("101")), 0o700))
				must(os.Rename(from, k.LogFile("101")))
			}
		}
		for look(headSize) > 0 {
		}
		if !bytes.Equal(read, written) {
			rt.Fatalf("%d bytes were read of %d", len(read), len(written))
		}
	})
}

func FuzzCursor(f *testing.F) {
	k := NewClient(hostconfig.Config{DataDir: f.TempDir()})
	k.Note("101", "a line")
	for _, lost := range []string{"5.abc", "-1.0", "9223372036854775807.1", "x"} {
		if part, err := k.Read("101", lost, 100); err != nil || !part.Gap || string(part.Data) != "vznode: a line\n" {
			f.Errorf("%s: %v, %v", lost, part, err)
		}
		f.Add(lost)
	}
	f.Fuzz(func(t *testing.T, after string) {
		if part, err := k.Read("101", after, 100); err != nil || !bytes.HasSuffix([]byte("vznode: a line\n"), part.Data) {
			t.Errorf("%v, %v", part, err)
		}
	})
}

func TestFollowingEqualLines(t *testing.T) {
	k := NewClient(hostconfig.Config{DataDir: t.TempDir()})
	file, lines := k.LogFile("101"), bytes.Repeat([]byte("y\n"), headSize)
	err := appendLog(file, bytes.Repeat(lines, 2))
	first, errRead := k.Read("101", "", LogLimit)
	if err := errors.Join(err, errRead, appendLog(file, lines), os.Rename(file, file+rotated), appendLog(file, lines)); err != nil {
		t.Fatal(err)
	}
	if rest, err := k.Read("101", first.Cursor, LogLimit); err != nil || len(rest.Data) != 2*len(lines) {
		t.Errorf("%d bytes after the rotation: %v", len(rest.GetData()), err)
	}
}
