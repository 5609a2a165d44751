package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"text/tabwriter"
)

// The results of a suite.
const (
	never   = "never"
	passed  = "passed"
	failed  = "failed"
	skipped = "skipped" // no test failed, but one was skipped that the list does not allow to be
)

// row is the last run of a suite.
type row struct {
	result, date, commit string
	seconds, cpuSeconds  string
	hashes
}

const tableHead = `# The last run of each suite of suites.yaml. Only the runner writes this file; after a conflict take either side.
# commit is HEAD at that time. own and used are hashes of the files that were tested.
`

func readTable() (map[string]row, error) {
	text, err := os.ReadFile(tableFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return parseTable(string(text))
}

func parseTable(text string) (map[string]row, error) {
	rows := map[string]row{}
	for i, line := range strings.Split(text, "\n") {
		switch f := strings.Fields(line); {
		case len(f) == 0 || strings.HasPrefix(f[0], "#") || f[0] == "SUITE":
		case len(f) == 8 && rows[f[0]] == row{}:
			rows[f[0]] = row{f[1], f[2], f[3], f[4], f[5], hashes{f[6], f[7]}}
		default:
			return nil, fmt.Errorf("%s:%d: not a row that the runner has written; restore the file with 'git checkout HEAD -- %[1]s'", tableFile, i+1)
		}
	}
	return rows, nil
}

func (l *list) formatTable(rows map[string]row) []byte {
	text := bytes.NewBufferString(tableHead)
	w := tabwriter.NewWriter(text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SUITE\tRESULT\tDATE\tCOMMIT\tSECONDS\tCPU\tOWN\tUSED")
	for _, s := range l.Suites {
		r, ok := rows[s.Name]
		if !ok {
			r = row{never, "-", "-", "-", "-", hashes{"-", "-"}}
		}
		fmt.Fprintln(w, strings.Join([]string{s.Name, r.result, r.date, r.commit, r.seconds, r.cpuSeconds, r.own, r.used}, "\t"))
	}
	_ = w.Flush() // a buffer takes everything
	return text.Bytes()
}

// record replaces a suite's row. A pass of the same code as before changes nothing, so that testing a release leaves the checkout clean.
func (l *list) record(s *suite, now row) error {
	dir, err := os.Open(filepath.Dir(tableFile))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	rows, err := readTable()
	if was := rows[s.Name]; err != nil || was.result == passed && now.result == passed && was.hashes == now.hashes {
		return err
	}
	rows[s.Name] = now
	next := filepath.Join(logDir, filepath.Base(tableFile))
	if err := os.WriteFile(next, l.formatTable(rows), 0o644); err != nil {
		return err
	}
	return os.Rename(next, tableFile)
}
