// Package pieces sends a session's messages that are too large to go whole. Each field of a message is a piece, and a piece that the
// message before had is not sent again. The receiver gets exactly the sender's bytes, or an error.
package pieces

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	// Whole is the size up to which a directive needs no pieces.
	Whole = 1 << 20
	// MaxDirective and MaxReport bound what a receiver keeps.
	MaxDirective = 256 << 20
	MaxReport    = 64 << 20

	maxPiece = 1 << 20 // also of what one part carries before it is closed
	minPiece = 1 << 10 // smaller fields share a piece, so that the list stays short
)

type digest = [16]byte

func digestOf(piece []byte) digest {
	sum := sha256.Sum256(piece)
	return digest(sum[:])
}

// Sender is one direction of one stream.
type Sender struct {
	sent     map[digest]bool
	messages uint64
}

// Split returns the parts to be sent for a marshalled message.
func (s *Sender) Split(message []byte) []*vzpb.Pieces {
	parts, size := []*vzpb.Pieces{{}}, 0
	now := map[digest]bool{}
	for len(message) > 0 {
		n := 0
		for n < minPiece && n < len(message) {
			_, _, field := protowire.ConsumeField(message[n:])
			if field < 0 {
				field = len(message) - n
			}
			n += field
		}
		for piece := range slices.Chunk(message[:n], maxPiece) {
			if size >= maxPiece {
				parts, size = append(parts, &vzpb.Pieces{}), 0
			}
			part, d := parts[len(parts)-1], digestOf(piece)
			part.Digests, size = append(part.Digests, d[:]...), size+len(d)
			if !s.sent[d] && !now[d] {
				part.Data, size = append(part.Data, piece), size+len(piece)
			}
			now[d] = true
		}
		message = message[n:]
	}
	for i, part := range parts {
		part.Message, part.Index, part.Last = s.messages, uint32(i), i == len(parts)-1
	}
	s.sent = now
	s.messages++
	return parts
}

// Receiver is the other end of a [Sender].
type Receiver struct {
	Max int // bytes of a message

	before, now map[digest][]byte
	pieces      [][]byte
	size        int
	messages    uint64
	next        uint32
}

var errMissing = errors.New("a part of a message is missing")

// Add takes the next part. After the last one it fills into, and returns true. An error is the end of the stream.
func (r *Receiver) Add(part *vzpb.Pieces, into proto.Message) (done bool, err error) {
	message, done, err := r.join(part)
	if done {
		err = proto.Unmarshal(message, into)
	}
	return done && err == nil, err
}

func (r *Receiver) join(part *vzpb.Pieces) (message []byte, done bool, err error) {
	if part.Message != r.messages || part.Index != r.next || len(part.Digests)%len(digest{}) != 0 {
		return nil, false, errMissing
	}
	if r.next++; part.Index == 0 {
		r.now = map[digest][]byte{}
	}
	came := map[digest][]byte{}
	for _, piece := range part.Data {
		came[digestOf(piece)] = piece
	}
	for name := range slices.Chunk(part.Digests, len(digest{})) {
		d := digest(name)
		var piece []byte
		for _, from := range []map[digest][]byte{came, r.now, r.before} {
			if piece == nil {
				piece = from[d]
			}
		}
		if len(piece) == 0 {
			return nil, false, errMissing
		}
		// Only the ends of long fields and of the message are short.
		if r.size += len(piece); r.size > r.Max || len(r.pieces) > 2+2*r.Max/minPiece {
			return nil, false, fmt.Errorf("a message of more than %d MiB", r.Max>>20)
		}
		r.now[d], r.pieces = piece, append(r.pieces, piece)
	}
	if !part.Last {
		return nil, false, nil
	}
	message = slices.Concat(r.pieces...)
	*r = Receiver{Max: r.Max, before: r.now, messages: r.messages + 1}
	return message, true, nil
}
