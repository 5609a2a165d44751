package copies

import (
	"os"
	"path/filepath"
	"testing"
)

// A container's record on the disk is read as what it says, or refused.
func FuzzRecord(f *testing.F) {
	f.Add([]byte(`{"ctid":"101","epoch":4,"spec":{"ctid":"101"}}`))
	f.Add([]byte(`{`))
	f.Add([]byte(nil))
	path := filepath.Join(f.TempDir(), "101.json")
	f.Fuzz(func(t *testing.T, raw []byte) {
		if err := os.WriteFile(path, raw, 0o600); err != nil {
			t.Fatal(err)
		}
		rec, err := ReadRecord(path)
		if err != nil {
			return
		}
		if err := WriteRecord(path, rec); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadRecord(path); err != nil {
			t.Fatal(err)
		}
	})
}
