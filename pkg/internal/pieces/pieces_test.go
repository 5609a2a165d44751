package pieces

import (
	"bytes"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestOnlyChangesTravel(t *testing.T) {
	d := &vzpb.Directive{NetworksJson: bytes.Repeat([]byte("n"), 5<<20)}
	for i := range 600 {
		d.Containers = append(d.Containers, &vzpb.Assignment{Ctid: fmt.Sprint(i), Json: bytes.Repeat([]byte("x"), 32000)})
	}
	s, r := Sender{}, Receiver{Max: MaxDirective}
	for round, most := range []int{25 << 20, 64 << 10, 64 << 10} {
		d.Containers[7].Epoch++
		d.Containers = d.Containers[1:]
		message, _ := proto.Marshal(d)
		var got vzpb.Directive
		sent := 0
		for _, part := range s.Split(message) {
			if sent += proto.Size(part); proto.Size(part) > 3*maxPiece {
				t.Errorf("a part of %d bytes", proto.Size(part))
			}
			if done, err := r.Add(part, &got); err != nil || done != part.Last {
				t.Fatal(done, err)
			}
		}
		if !proto.Equal(d, &got) || sent > most {
			t.Errorf("round %d: equal %t, %d bytes", round, proto.Equal(d, &got), sent)
		}
	}
}

func TestLimits(t *testing.T) {
	for name, limit := range map[string]int{"records of one node's containers": MaxDirective, "report of a node": MaxReport} {
		limittest.Try(t, name, func(_ *testing.T, n int64) (err error) {
			r := Receiver{Max: limit}
			for _, part := range new(Sender).Split(make([]byte, n)) {
				if _, _, err = r.join(part); err != nil {
					break
				}
			}
			return err
		})
	}
}

// Whatever part is lost or comes twice, a message is whole or refused.
func FuzzJoin(f *testing.F) {
	f.Add([]byte("\x0a\x03abc"), uint16(1), uint8(0), uint8(9))
	f.Add([]byte("\x0a\x03abcd"), uint16(60000), uint8(1), uint8(0))
	f.Fuzz(func(t *testing.T, seed []byte, times uint16, lost, twice uint8) {
		s, r := Sender{}, Receiver{Max: MaxReport}
		var first []byte
		for i := range int(times) {
			first = fmt.Append(append(first, seed[:min(len(seed), 40)]...), i, "....................")
		}
		n := uint8(0)
		for _, message := range [][]byte{first, append(seed, first...), seed} {
			for _, part := range s.Split(message) {
				for range map[uint8]int{lost: -1, twice: 1}[n] + 1 {
					got, done, err := r.join(part)
					if err != nil && n < min(lost, twice) || done && !bytes.Equal(got, message) {
						t.Fatalf("part %d: %d bytes for %d: %v", n, len(got), len(message), err)
					} else if err != nil {
						return
					}
				}
				n++
			}
		}
	})
}
