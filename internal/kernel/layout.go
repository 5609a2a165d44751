package kernel

import (
	"strings"

	"github.com/cilium/ebpf/btf"
)

// Field names a number or a pointer: a structure, then members of it and of the structures that it embeds, joined by dots.
type Field string

// layout has the places of those fields that this kernel has.
type layout map[Field]field

// add looks fields up, and returns those that it does not find.
func (l layout) add(spec *btf.Spec, names ...Field) (missing []string) {
	for _, name := range names {
		if f, ok := locate(spec, name); ok {
			l[name] = f
		} else {
			missing = append(missing, string(name))
		}
	}
	return missing
}

// locate takes the first word of a field that is longer.
func locate(spec *btf.Spec, name Field) (f field, ok bool) {
	first, bits, ok := locateBits(spec, name)
	return field{first / 8, min(bits/8, 8)}, ok && first%8 == 0 && bits%8 == 0
}

// locateBits finds a field of any size, also a bit field.
func locateBits(spec *btf.Spec, name Field) (first, bits uint64, ok bool) {
	path := strings.Split(string(name), ".")
	var outer *btf.Struct
	if spec.TypeByName(path[0], &outer) != nil {
		return 0, 0, false
	}
	m := btf.Member{Type: outer}
	for _, member := range path[1:] {
		if m, ok = findMember(btf.UnderlyingType(m.Type), member); !ok {
			return 0, 0, false
		}
		first += uint64(m.Offset)
	}
	if m.BitfieldSize != 0 {
		return first, uint64(m.BitfieldSize), true
	}
	size, err := btf.Sizeof(m.Type)
	return first, 8 * uint64(size), err == nil
}
