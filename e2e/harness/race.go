package harness

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// daemonsEnv names a directory of bin/ whose vzmaster and vznode all labs run, such as race.
const daemonsEnv = "VZ_DAEMONS"

// races returns the first report of the race detector in each log of the lab.
func (c *Cluster) races() error {
	logs, err := filepath.Glob(filepath.Join(c.Lab.Logs(), "*"))
	for _, name := range logs {
		text, _ := os.ReadFile(name) // it may be a directory
		if _, report, found := bytes.Cut(text, []byte("WARNING: DATA RACE")); found {
			report, _, _ = bytes.Cut(report, []byte("=================="))
			err = errors.Join(err, fmt.Errorf("data race in %s:%s", filepath.Base(name), report))
		}
	}
	return err
}
