package tarfile

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

var errMap = errors.New("their map is malformed")

// sparseMap is where a file has data, in any of the formats in GNU tar's manual, "Storing Sparse Files".
type sparseMap struct {
	present bool
	size    int64
	numbers []int64 // offset and length of each extent
	bad     bool
	large   func() error // see [Reader.LargeMap]
	refusal error        // of that
}

func (m *sparseMap) add(n int64) {
	const usual = 2 << 16
	if len(m.numbers) == usual && m.large != nil && m.refusal == nil {
		m.refusal = m.large()
	}
	if m.refusal == nil {
		m.numbers = append(m.numbers, n)
	}
}

// records yields the key and the value of PAX records, each "LENGTH KEY=VALUE\n", up to the first that is malformed.
func records(text []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for {
			digits, _, _ := bytes.Cut(text, []byte(" "))
			n, err := strconv.Atoi(string(digits))
			if err != nil || n < len(digits)+2 || n > len(text) {
				return
			}
			key, value, _ := bytes.Cut(text[len(digits)+1:n-1], []byte("="))
			if !yield(key, value) {
				return
			}
			text = text[n:]
		}
	}
}

// takeRecords hides the records about holes from archive/tar, and notes the maps of the formats 0.0 and 0.1.
func (m *sparseMap) takeRecords(text []byte) {
	for key, value := range records(text) {
		name, ok := bytes.CutPrefix(key, []byte(sparsePrefix))
		if !ok {
			continue
		}
		m.present = true
		copy(key, standIn)
		if name := string(name); name == "offset" || name == "numbytes" || name == "map" && len(value) > 0 {
			for digits := range bytes.SplitSeq(value, []byte(",")) {
				m.add(m.decimal(string(digits)))
			}
		}
	}
}

func (m *sparseMap) decimal(digits string) int64 {
	n, err := strconv.ParseUint(digits, 10, 63)
	m.bad = m.bad || err != nil
	return int64(n)
}

// readPAX gives h the file's own name. In format 1.0 it also reads the map, which comes before the data.
func (m *sparseMap) readPAX(h *tar.Header, data io.Reader) error {
	record := func(name string) string { return h.PAXRecords[standIn+name] }
	h.Name, m.size = cmp.Or(record("name"), h.Name), m.decimal(cmp.Or(record("realsize"), record("size")))
	major := record("major")
	maps.DeleteFunc(h.PAXRecords, func(key, _ string) bool { return strings.HasPrefix(key, standIn) })
	switch {
	case h.Typeflag != tar.TypeReg:
		return errMap
	case major == "" || major == "0":
		return nil
	case major != "1":
		return fmt.Errorf("format %.10q is not known", major)
	}
	var text string
	next := func() (int64, error) {
		for !strings.Contains(text, "\n") && len(text) < blockSize {
			block := make([]byte, blockSize)
			if _, err := io.ReadFull(data, block); err != nil {
				return 0, err
			}
			text += string(block)
		}
		var digits string
		if digits, text, _ = strings.Cut(text, "\n"); m.bad {
			return 0, errMap
		}
		return m.decimal(digits), nil
	}
	count, err := next()
	if count > fstree.MaxExtents+1 {
		return fmt.Errorf("more than %d extents", fstree.MaxExtents)
	}
	for m.numbers = nil; err == nil && m.refusal == nil && int64(len(m.numbers)) < 2*count; {
		var n int64
		n, err = next()
		m.add(n)
	}
	return err
}

// readOld reads the map of the old GNU format: in the header's block, and in further ones after it.
func (m *sparseMap) readOld(header []byte, in io.Reader) (err error) {
	const field, mapAt, inHeader, inExtension, realSizeAt = 12, 386, 4, 21, 483
	m.present = true
	if m.size, err = number(header[realSizeAt:][:field]); err != nil {
		return err
	}
	for block, count := header[mapAt:], inHeader; len(m.numbers) <= 2*fstree.MaxExtents; count = inExtension {
		for i := 0; i < 2*count && block[i/2*2*field] != 0; i++ {
			n, err := number(block[i*field:][:field])
			if err != nil {
				return err
			}
			m.add(n)
		}
		if more := block[2*count*field]; more == 0 || m.refusal != nil {
			return nil
		}
		block = make([]byte, blockSize)
		if _, err := io.ReadFull(in, block); err != nil {
			return err
		}
	}
	return fmt.Errorf("more than %d extents", fstree.MaxExtents)
}

// extents checks the map against the number of bytes that the archive has.
func (m *sparseMap) extents(stored int64) (list []fstree.Extent, err error) {
	if m.bad || len(m.numbers)%2 != 0 || m.refusal != nil {
		return nil, cmp.Or(m.refusal, errMap)
	}
	for i, end := 0, int64(0); i < len(m.numbers); i += 2 {
		x := fstree.Extent{Offset: m.numbers[i], Length: m.numbers[i+1]}
		if x.Offset < end || x.Length > m.size-x.Offset {
			return nil, errMap
		}
		if end, stored = x.Offset+x.Length, stored-x.Length; x.Length > 0 {
			if list == nil {
				list = make([]fstree.Extent, 0, (len(m.numbers)-i)/2)
			}
			list = append(list, x)
		}
	}
	if len(list) > fstree.MaxExtents {
		return nil, fmt.Errorf("more than %d extents", fstree.MaxExtents)
	}
	if stored != 0 {
		return nil, errMap
	}
	return list, nil
}
