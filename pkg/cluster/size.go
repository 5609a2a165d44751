package cluster

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
)

// maxSizeDigits bounds the work that a hostile number can cause.
const maxSizeDigits = 40

var units = []struct {
	letter byte
	bytes  uint64
}{{'B', 1}, {'K', 1 << 10}, {'M', 1 << 20}, {'G', 1 << 30}, {'T', 1 << 40}}

var suffixes = map[string]uint64{"B": 1, "P": 4 << 10, "K": 1 << 10, "KB": 1 << 10, "KIB": 1 << 10, "M": 1 << 20, "MB": 1 << 20, "MIB": 1 << 20,
	"G": 1 << 30, "GB": 1 << 30, "GIB": 1 << 30, "T": 1 << 40, "TB": 1 << 40, "TIB": 1 << 40}

const sizeHint = "use digits and one of B K M G T, such as 512M or 1.5G"

// ParseSize reads a size in bytes: digits, perhaps with a fraction, and one letter of B K M G T in either case (MB and MiB mean M; P is pages). Without a letter the
// number counts plain, which is in bytes for most parameters and in KiB for disk space. The arithmetic is exact; what is left of a byte
// is dropped. Signs, exponents, names of numbers, empty strings and anything beyond 2^63-1 bytes are refused.
func ParseSize(s string, plain uint64) (uint64, error) {
	num := strings.TrimRight(s, "BKMGTPIbkmgtpi")
	unit, known := suffixes[strings.ToUpper(s[len(num):])]
	if num == s {
		unit = plain
	} else if !known {
		return 0, fmt.Errorf("not a size; %s", sizeHint)
	}
	whole, frac, point := strings.Cut(num, ".")
	if !AllDigits(whole) || (point && !AllDigits(frac)) {
		return 0, fmt.Errorf("not a size; %s", sizeHint)
	}
	if len(whole)+len(frac) > maxSizeDigits {
		return 0, fmt.Errorf("too many digits; %s", sizeHint)
	}
	v, _ := new(big.Int).SetString(whole+frac, 10)
	v.Mul(v, new(big.Int).SetUint64(unit))
	v.Quo(v, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(len(frac))), nil))
	if !v.IsInt64() {
		return 0, fmt.Errorf("too large; at most %d bytes", uint64(math.MaxInt64))
	}
	return v.Uint64(), nil
}

// FormatSize writes n exactly, in the largest unit that divides it: ParseSize(FormatSize(n)) is n.
func FormatSize(n uint64) string {
	for i := len(units) - 1; i > 0; i-- {
		if n != 0 && n%units[i].bytes == 0 {
			return strconv.FormatUint(n/units[i].bytes, 10) + string(units[i].letter)
		}
	}
	return strconv.FormatUint(n, 10) + "B"
}

// HumanSize writes n for people, rounded to one decimal.
func HumanSize(n uint64) string {
	for i := len(units) - 1; i > 0; i-- {
		if u := units[i]; n >= u.bytes {
			return strings.TrimSuffix(strconv.FormatFloat(float64(n)/float64(u.bytes), 'f', 1, 64), ".0") + string(u.letter)
		}
	}
	return strconv.FormatUint(n, 10) + "B"
}
