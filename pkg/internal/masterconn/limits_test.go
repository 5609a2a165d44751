package masterconn

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfAContext(t *testing.T) {
	limittest.Try(t, "size of a context file", func(t *testing.T, n int64) error {
		path := t.TempDir() + "/context"
		if err := os.WriteFile(path, []byte("{}"+strings.Repeat(" ", int(n)-2)), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadContext(path); strings.Contains(fmt.Sprint(err), "not a context file") { // else it was read, and lacks its keys
			return err
		}
		return nil
	})
}
