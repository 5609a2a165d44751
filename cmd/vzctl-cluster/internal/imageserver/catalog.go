package imageserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// What is kept of a server's lists.
const (
	maxKept   = 64 << 20 // bytes
	entryCost = 256      // of a product, a version or a name, beside its text
	maxMember = 8 << 20  // bytes of the index, or of a product
)

// budget is what has been kept.
type budget struct{ kept int }

// keep counts an entry.
func (b *budget) keep(texts ...string) error {
	b.kept += entryCost
	for _, text := range texts {
		b.kept += len(text)
	}
	if b.kept > maxKept {
		return malformed("its lists offer more than fits into %d MiB", maxKept>>20)
	}
	return nil
}

var errLargeMember = fmt.Errorf("an entry has more than %d MiB", maxMember>>20)

// stream decodes a document piece by piece, so that memory follows what is kept of it.
type stream struct {
	*json.Decoder
	in *io.LimitedReader
}

func newStream(r io.Reader) stream {
	in := &io.LimitedReader{R: r}
	return stream{json.NewDecoder(in), in}
}

// renew lets the decoder read one more piece.
func (s stream) renew() { s.in.N = maxMember + 4096 }

// members calls each for the keys of the object that comes next, which may be null. each must read the value.
func (s stream) members(each func(key string) error) error {
	s.renew()
	switch t, err := s.Token(); {
	case err != nil || t == nil:
		return err
	case t != json.Delim('{'):
		return errors.New("an object is expected")
	}
	for s.renew(); s.More(); s.renew() {
		key, err := s.Token()
		if err == nil {
			err = each(key.(string))
		}
		if err != nil {
			return err
		}
	}
	_, err := s.Token()
	return err
}

// value returns the next one.
func (s stream) value() (raw json.RawMessage, err error) {
	s.renew()
	if err = s.Decode(&raw); len(raw) > maxMember || err != nil && s.in.N == 0 {
		return nil, errLargeMember
	}
	return raw, err
}

// readProducts returns the products of a list by their keys.
func readProducts(list io.Reader, b *budget) (map[string]product, error) {
	s, products := newStream(list), map[string]product{}
	return products, s.members(func(key string) error {
		if !strings.EqualFold(key, "products") {
			_, err := s.value()
			return err
		}
		return s.members(func(key string) error {
			raw, err := s.value()
			if err == nil {
				products[key], err = readProduct(key, raw, b)
			}
			return err
		})
	})
}

// readProduct keeps of each version only the item with the root.
func readProduct(key string, raw []byte, b *budget) (product, error) {
	var in struct {
		product
		Versions json.RawMessage `json:"versions"`
	}
	if err := json.Unmarshal(raw, &in); err != nil {
		return product{}, err
	}
	p := in.product
	for range strings.FieldsFuncSeq(p.Aliases+" "+p.OS+" "+p.Release+" "+p.Variant, isSeparator) {
		b.kept += 32 // it becomes a string of its own
	}
	if err := b.keep(key, p.Aliases, p.Arch, p.OS, p.Release, p.Title, p.Variant); err != nil || in.Versions == nil {
		return p, err
	}
	s := newStream(strings.NewReader(string(in.Versions)))
	return p, s.members(func(serial string) error {
		var version struct{ Items map[string]item }
		if err := s.Decode(&version); err != nil {
			return err
		}
		root, ok := rootAmong(version.Items)
		if !ok {
			return nil
		}
		p.versions = append(p.versions, build{serial, root})
		return b.keep(serial, root.Instance, root.Path, root.SHA256, string(root.Size))
	})
}
