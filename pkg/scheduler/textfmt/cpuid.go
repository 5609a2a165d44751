package textfmt

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

var cpuWords = field[features]{"cpuid", func(f *features) (out []string) {
	for _, word := range slices.Sorted(maps.Keys(f.CPUID)) {
		out = append(out, fmt.Sprintf("%s:%x", word, f.CPUID[word]))
	}
	return out
}, func(f *features, s string) error {
	at := strings.LastIndexByte(s, ':')
	value, err := strconv.ParseUint(s[at+1:], 16, 32)
	if at < 0 || err != nil {
		return fmt.Errorf("%q: want cpuid=WORD:HEX, as in cpuid=xcr0:2e7", s)
	}
	if f.CPUID == nil {
		f.CPUID = map[string]uint32{}
	}
	f.CPUID[s[:at]] = uint32(value)
	return nil
}}
