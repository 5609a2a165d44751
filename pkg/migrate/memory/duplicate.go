package memory

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"

	"github.com/vzcluster/vzcluster/proto/vzpb"
	"github.com/zeebo/xxh3"
)

// Processes that were forked have most of their memory in common, and each of them shows all of it. So a page of a process that equals one which went
// earlier in the same round is only named. The original may be on another lane: the receiver makes the duplicates when the round is complete.

// Bounds of what either side keeps in mind for a round. Beyond them pages are sent as they are.
const (
	maxOriginals  = 1 << 20 // pages: some 80 MiB at the source for 4 GiB
	maxDuplicates = 1 << 20 // runs: some 100 MiB at the target
)

// place is a page of a process.
type place struct{ id, page uint64 }

// Originals knows which pages a round has sent, by their content. It is for one round, and may be used side by side.
type Originals struct {
	// A process must not be able to make a page that is taken for another's. GMAC (NIST SP 800-38D) with a secret key gives two pages the same tag
	// by a chance of 2^-119, and is several times as fast as a cryptographic hash. No tag leaves this process, so one nonce will do.
	mac   cipher.AEAD
	nonce [12]byte

	mu    sync.Mutex
	first map[[16]byte]place
	runs  int // of duplicates
}

// NewOriginals returns one that knows no page. It fails where the use of GCM is restricted (FIPS 140-only mode).
func NewOriginals() (*Originals, error) {
	var key [16]byte
	rand.Read(key[:])
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	mac, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	return &Originals{mac: mac, first: map[[16]byte]place{}}, nil
}

// addDuplicate names a page in the batch if its like has been sent. If not, the caller has to send it.
func (b *Builder) addDuplicate(at place, content []byte) bool {
	o := b.Originals
	tag := [16]byte(o.mac.Seal(b.tag[:0], o.nonce[:], nil, content))
	o.mu.Lock()
	defer o.mu.Unlock()
	of, ok := o.first[tag]
	if !ok && len(o.first) < maxOriginals {
		o.first[tag] = at
	}
	if !ok || o.runs >= maxDuplicates {
		return false
	}
	if n := len(b.duplicates); n == 0 || !continues(b.duplicates[n-1], at, of) {
		b.duplicates = append(b.duplicates, &vzpb.MemoryDuplicate{Id: at.id, First: at.page, OfId: of.id, OfFirst: of.page})
		o.runs++
	}
	d := b.duplicates[len(b.duplicates)-1]
	d.Pages++
	d.Digest = xxh3.HashSeed(content, d.Digest)
	b.count++
	return true
}

func continues(d *vzpb.MemoryDuplicate, at, of place) bool {
	return d.Pages < BatchPages && at == place{d.Id, d.First + d.Pages} && of == place{d.OfId, d.OfFirst + d.Pages}
}

// Reader is a [Store] that can take duplicates.
type Reader interface {
	// Read fills buf with whole pages of a process, as they were put last. It is an error if one of them never was.
	Read(id, first uint64, buf []byte) error
}

// duplicate makes the duplicates of a round whose originals are all in the store.
func (r *Receiver) duplicate(ctx context.Context, all []*vzpb.MemoryDuplicate) error {
	if len(all) == 0 {
		return nil
	}
	from, ok := r.store.(Reader)
	if !ok {
		return errors.New("duplicates of pages where none are taken")
	}
	buf := make([]byte, BatchPages*PageSize)
	for _, d := range all {
		if err := ctx.Err(); err != nil {
			return err
		}
		if d.Pages == 0 || d.Pages > BatchPages || max(d.First, d.OfFirst) > maxPage-d.Pages {
			return errors.New("a malformed duplicate of pages")
		}
		content := buf[:d.Pages*PageSize]
		if err := from.Read(d.OfId, d.OfFirst, content); err != nil {
			return fmt.Errorf("duplicate memory: %w", err)
		}
		digest := uint64(0)
		for i := range d.Pages {
			digest = xxh3.HashSeed(content[i*PageSize:][:PageSize], digest)
		}
		if digest != d.Digest {
			return errors.New("memory differs from what it was said to be a duplicate of")
		}
		if err := r.store.Put(Run{Space: Space{ID: d.Id}, First: d.First, Pages: d.Pages, Content: content}); err != nil {
			return fmt.Errorf("store memory: %w", err)
		}
	}
	return nil
}
