// Package nlmsg dumps and replays netlink messages without interpreting them. A typed library drops the attributes that it does
// not know, which a migration must not do.
package nlmsg

import (
	"encoding/binary"
	"slices"

	"golang.org/x/sys/unix"
)

var native = binary.NativeEndian

// Attrs is a sequence of encoded attributes. Its methods never modify the receiver, but the values they return are part of it.
type Attrs []byte

// Attr is one attribute.
type Attr struct {
	Type  uint16 // without flags
	Value Attrs
	Raw   Attrs // with header and padding
}

func align(n int) int { return (n + 3) &^ 3 }

// All iterates over the attributes, up to the first malformed one.
func (a Attrs) All(yield func(Attr) bool) {
	for len(a) >= unix.SizeofNlAttr {
		n := int(native.Uint16(a))
		if n < unix.SizeofNlAttr || n > len(a) {
			return
		}
		end := min(align(n), len(a))
		if !yield(Attr{native.Uint16(a[2:]) &^ (unix.NLA_F_NESTED | unix.NLA_F_NET_BYTEORDER), a[unix.SizeofNlAttr:n:n], a[:end:end]}) {
			return
		}
		a = a[end:]
	}
}

// Get returns the value of an attribute, nil if it is missing.
func (a Attrs) Get(typ uint16) Attrs {
	for x := range a.All {
		if x.Type == typ {
			return x.Value
		}
	}
	return nil
}

// Text returns the value of a string attribute.
func (a Attrs) Text(typ uint16) string { return unix.ByteSliceToString(a.Get(typ)) }

// Uint32 returns a value in host byte order, 0 if it is missing.
func (a Attrs) Uint32(typ uint16) uint32 {
	if v := a.Get(typ); len(v) >= 4 {
		return native.Uint32(v)
	}
	return 0
}

// BigEndian returns a value of any size in network byte order, 0 if it is missing.
func (a Attrs) BigEndian(typ uint16) (n uint64) {
	for _, b := range a.Get(typ) {
		n = n<<8 | uint64(b)
	}
	return n
}

// Only returns the attributes of some types.
func (a Attrs) Only(types ...uint16) Attrs { return a.filter(types, true) }

// Without returns the attributes of all other types.
func (a Attrs) Without(types ...uint16) Attrs { return a.filter(types, false) }

func (a Attrs) filter(types []uint16, keep bool) (out Attrs) {
	for x := range a.All {
		if slices.Contains(types, x.Type) == keep {
			out = append(out, x.Raw...)
		}
	}
	return out
}

// Add appends an attribute, whose value must be shorter than 64 KiB.
func (a Attrs) Add(typ uint16, value []byte) Attrs {
	at, size := align(len(a)), unix.SizeofNlAttr+len(value)
	out := make(Attrs, at+align(size))
	copy(out, a)
	native.PutUint16(out[at:], uint16(size))
	native.PutUint16(out[at+2:], typ)
	copy(out[at+unix.SizeofNlAttr:], value)
	return out
}

// Nest appends nested attributes.
func (a Attrs) Nest(typ uint16, inner Attrs) Attrs { return a.Add(typ|unix.NLA_F_NESTED, inner) }

// AddText appends a string.
func (a Attrs) AddText(typ uint16, s string) Attrs { return a.Add(typ, append([]byte(s), 0)) }

// AddUint32 appends a number in host byte order.
func (a Attrs) AddUint32(typ uint16, n uint32) Attrs { return a.Add(typ, native.AppendUint32(nil, n)) }

// AddBE32 appends a number in network byte order.
func (a Attrs) AddBE32(typ uint16, n uint32) Attrs {
	return a.Add(typ, binary.BigEndian.AppendUint32(nil, n))
}

// AddBE64 is AddBE32 for 64 bits.
func (a Attrs) AddBE64(typ uint16, n uint64) Attrs {
	return a.Add(typ, binary.BigEndian.AppendUint64(nil, n))
}
