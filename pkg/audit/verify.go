package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"
)

// Report is what [Log.Verify] found.
type Report struct {
	Master  string    `json:"master"`
	First   uint64    `json:"first"` // Seq of the oldest record; 0: there is none
	Last    uint64    `json:"last"`
	Since   time.Time `json:"since"`             // when the oldest record was written
	Marks   int       `json:"marks"`             // operations whose records were compared with what the masters remember
	Problem string    `json:"problem,omitempty"` // the first thing that is wrong; empty: the chain holds
	Error   string    `json:"error,omitempty"`   // why the log could not be read: it says nothing about the chain
}

// ErrBroken: the chain does not hold.
var ErrBroken = errors.New("audit: the chain is broken")

// decode reads a line.
func decode(line []byte) (Record, error) {
	var r Record
	dec := json.NewDecoder(bytes.NewReader(line))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&r); err != nil {
		return r, err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return r, errors.New("more than one record in a line")
	}
	return r, nil
}

// Verify reads the whole log of this master and tells whether the chain holds, and whether it has the records that marks name. The
// error is ErrBroken if not. Records that are written meanwhile are left out.
func (l *Log) Verify(marks []Mark) (Report, error) {
	return verify(l.now(), l.master, marks)
}

// Verify is [Log.Verify] for a master that does not run.
func Verify(dir, master string, marks []Mark) (Report, error) {
	files, err := list(dir)
	if err != nil {
		return Report{Master: master}, err
	}
	return verify(extent{files: files, size: math.MaxInt64}, master, marks)
}

func verify(e extent, master string, marks []Mark) (Report, error) {
	rep := Report{Master: master}
	want := map[uint64]string{}
	for _, m := range marks {
		if m.Master == master {
			want[m.Seq] = m.Hash
		}
	}
	prev, problem := "", ""
	err := e.walk(func(place string, line []byte) bool {
		r, err := decode(line)
		switch {
		case err != nil:
			problem = fmt.Sprintf("%s is not a record: %v", place, err)
		case rep.First != 0 && r.Seq != rep.Last+1:
			problem = fmt.Sprintf("%s is record %d, after record %d: some are missing or out of order", place, r.Seq, rep.Last)
		case rep.First != 0 && r.Prev != prev:
			problem = fmt.Sprintf("record %d is not what it was when record %d was written (%s)", rep.Last, r.Seq, place)
		case rep.First == 0 && !strings.HasPrefix(place, fmt.Sprintf("%s%016d%s", prefix, r.Seq, suffix)):
			problem = fmt.Sprintf("%s is record %d: the ones before it were removed", place, r.Seq)
		}
		if problem != "" {
			return false
		}
		if rep.First == 0 {
			rep.First, rep.Since = r.Seq, r.Time
		}
		rep.Last, prev = r.Seq, hash(line)
		if sum, ok := want[r.Seq]; ok {
			if rep.Marks++; sum != prev {
				problem = fmt.Sprintf("record %d (%s) is not the one that the masters remember: it was changed, and the chain rewritten", r.Seq, place)
			}
			delete(want, r.Seq)
		}
		return problem == ""
	})
	if err != nil {
		return rep, err
	}
	for seq := range want {
		if problem == "" && seq > rep.Last { // older ones than the first went with their file
			problem = fmt.Sprintf("record %d is missing: the masters remember its operation; the log was truncated or replaced", seq)
		}
	}
	if rep.Problem = problem; problem != "" {
		return rep, fmt.Errorf("%w: %s", ErrBroken, problem)
	}
	return rep, nil
}
