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
	path := strings.Split(string(name), ".")
	var outer *btf.Struct
	if spec.TypeByName(path[0], &outer) != nil {
		return f, false
	}
	in := btf.Type(outer)
	for _, member := range path[1:] {
		m, ok := findMember(btf.UnderlyingType(in), member)
		if !ok || m.BitfieldSize != 0 {
			return f, false
		}
		in, f.offset = m.Type, f.offset+uint64(m.Offset.Bytes())
	}
	size, err := btf.Sizeof(in)
	f.size = uint64(min(size, 8))
	return f, err == nil
}
