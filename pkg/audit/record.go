package audit

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Event is what a record is about.
type Event string

// The events.
const (
	Begin     Event = "begin"     // a call was let in and is about to be carried out
	End       Event = "end"       // it ended; Result says how
	Denied    Event = "denied"    // it was not let in
	Omitted   Event = "omitted"   // calls beyond their caller's allowance had no record of their own; Params says how many
	Recovered Event = "recovered" // the log was opened and its last record was not whole: the host had lost power
)

// Record is one line. No field of a request gets here that its method does not name in proto/*.proto.
type Record struct {
	Seq    uint64            `json:"seq"`
	Time   time.Time         `json:"time"`
	Master string            `json:"master"` // that carried it out
	Event  Event             `json:"event"`
	Begin  uint64            `json:"begin,omitempty"`  // of an end: the Seq of its begin
	Caller string            `json:"caller,omitempty"` // kind and name, as in "user alice"
	Serial string            `json:"serial,omitempty"` // of the caller's certificate
	Via    string            `json:"via,omitempty"`    // the master that passed the call on
	Method string            `json:"method,omitempty"`
	Op     string            `json:"op,omitempty"`     // operation key
	Object string            `json:"object,omitempty"` // what it is about; a container by its CTID
	Epoch  uint64            `json:"epoch,omitempty"`  // of the container
	Params map[string]string `json:"params,omitempty"`
	Result string            `json:"result,omitempty"` // gRPC code, as in "OK" or "FailedPrecondition"
	Prev   string            `json:"prev"`             // SHA-256 of the line before, in hex
}

// hash is what the next record says of line.
func hash(line []byte) string {
	sum := sha256.Sum256(line)
	return hex.EncodeToString(sum[:])
}

// Mark names a record and its content.
type Mark struct {
	Master string
	Seq    uint64
	Hash   string
}

// String is what is stored of a mark.
func (m Mark) String() string { return fmt.Sprintf("%s/%d/%s", m.Master, m.Seq, m.Hash) }

// ParseMark reads what String wrote.
func ParseMark(s string) (Mark, error) {
	master, rest, _ := strings.Cut(s, "/")
	number, sum, ok := strings.Cut(rest, "/")
	seq, err := strconv.ParseUint(number, 10, 64)
	if !ok || err != nil || master == "" || len(sum) != 2*sha256.Size {
		return Mark{}, fmt.Errorf("audit: %.80q is no mark of a record", s)
	}
	return Mark{master, seq, sum}, nil
}

// encode makes the line of a record, without its end.
func encode(r Record) ([]byte, error) {
	b, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("audit: encode: %w", err)
	}
	return b, nil
}
