package guest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfScripts(t *testing.T) {
	limittest.Try(t, "scripts before systemd as init", func(t *testing.T, n int64) error {
		root, next := t.TempDir(), "/lib/systemd/systemd"
		for i := range n {
			script := fmt.Sprint("/script", i)
			if err := writeFile(root+script, "#!/bin/sh\nexec "+next); err != nil {
				t.Fatal(err)
			}
			next = script
		}
		if _, ok := FindInit(root, next).(*Systemd); !ok {
			return errors.New("not recognized")
		}
		return nil
	})
}
