package textfmt

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// field is one KEY=VALUE of a line about a T. What is zero isn't written; a list is written as the same key again and again.
type field[T any] struct {
	key string
	get func(*T) []string
	set func(*T, string) error
}

// scalar makes a field of one value from its text form.
func scalar[T any, V comparable](key string, at func(*T) *V, format func(V) string, parse func(string) (V, error)) field[T] {
	return field[T]{key,
		func(t *T) []string {
			var zero V
			if v := *at(t); v != zero {
				return []string{format(v)}
			}
			return nil
		},
		func(t *T, s string) (err error) {
			*at(t), err = parse(s)
			return err
		}}
}

func text[T any, S ~string](key string, at func(*T) *S) field[T] {
	return scalar(key, at, func(s S) string { return string(s) }, func(s string) (S, error) { return S(s), nil })
}

func flag[T any](key string, at func(*T) *bool) field[T] {
	return scalar(key, at, strconv.FormatBool, strconv.ParseBool)
}

func float[T any](key string, at func(*T) *float64) field[T] {
	return scalar(key, at, func(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }, func(s string) (float64, error) {
		v, err := strconv.ParseFloat(s, 64)
		if err != nil || !(v >= 0) || math.IsInf(v, 0) {
			return 0, fmt.Errorf("%q is not a number of 0 or more", s)
		}
		return v, nil
	})
}

func count[T any](key string, at func(*T) *uint64) field[T] {
	return scalar(key, at, func(v uint64) string { return strconv.FormatUint(v, 10) }, func(s string) (uint64, error) {
		v, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%q is not a whole number of 0 or more", s)
		}
		return v, nil
	})
}

// cpus is an amount in thousandths, written in CPUs.
func cpus[T any](key string, at func(*T) *uint64) field[T] {
	return scalar(key, at, func(v uint64) string {
		return strings.TrimSuffix(strings.TrimRight(fmt.Sprintf("%d.%03d", v/1000, v%1000), "0"), ".")
	}, func(s string) (uint64, error) {
		whole, part, _ := strings.Cut(s, ".")
		v, err := strconv.ParseUint(whole+(part + "000")[:3], 10, 64)
		if err != nil || len(part) > 3 {
			return 0, fmt.Errorf("%q is not a number of CPUs with at most three decimals", s)
		}
		return v, nil
	})
}

const units = "BKMGT"

// size is an amount in bytes, written exactly in the largest unit that divides it.
func size[T any](key string, at func(*T) *uint64) field[T] {
	return scalar(key, at, func(v uint64) string {
		u := 0
		for ; u < len(units)-1 && v%1024 == 0; u++ {
			v /= 1024
		}
		return strconv.FormatUint(v, 10) + units[u:u+1]
	}, func(s string) (uint64, error) {
		number, shift := s, 0
		if n := len(s); n > 0 {
			if u := strings.IndexByte(units, s[n-1]&^0x20); u >= 0 {
				number, shift = s[:n-1], 10*u
			}
		}
		v, err := strconv.ParseUint(number, 10, 64)
		if err != nil || v<<shift>>shift != v {
			return 0, fmt.Errorf("%q is not a size; use whole numbers and one of B K M G T, such as 512M", s)
		}
		return v << shift, nil
	})
}

func list[T any](key string, at func(*T) *[]string) field[T] {
	return field[T]{key, func(t *T) []string { return *at(t) }, func(t *T, s string) error {
		*at(t) = append(*at(t), s)
		return nil
	}}
}

// pairs is a map, written as the same key with NAME=VALUE for each entry.
func pairs[T any](key string, at func(*T) *map[string]string) field[T] {
	return field[T]{key, func(t *T) (out []string) {
		for _, k := range slices.Sorted(maps.Keys(*at(t))) {
			out = append(out, k+"="+(*at(t))[k])
		}
		return out
	}, func(t *T, s string) error {
		k, v, ok := strings.Cut(s, "=")
		if !ok {
			return fmt.Errorf("%q: want %s=KEY=VALUE", s, key)
		}
		if *at(t) == nil {
			*at(t) = map[string]string{}
		}
		(*at(t))[k] = v
		return nil
	}}
}

// write appends the fields of t to a line.
func write[T any](b *strings.Builder, fields []field[T], t *T) {
	for _, f := range fields {
		for _, v := range f.get(t) {
			b.WriteByte(' ')
			b.WriteString(f.key)
			b.WriteByte('=')
			b.WriteString(quote(v))
		}
	}
}

// read takes the words of a line into t.
func read[T any](words []string, fields []field[T], t *T) error {
next:
	for _, w := range words {
		key, value, ok := strings.Cut(w, "=")
		if !ok {
			return fmt.Errorf("%q: want KEY=VALUE", w)
		}
		for _, f := range fields {
			if f.key == key {
				if err := f.set(t, value); err != nil {
					return fmt.Errorf("%s: %w", key, err)
				}
				continue next
			}
		}
		return fmt.Errorf("unknown key %q", key)
	}
	return nil
}

// quote puts a value in quotes if it would not be read as one word else.
func quote(s string) string {
	if q := strconv.Quote(s); s == "" || q[1:len(q)-1] != s || strings.ContainsAny(s, " #") {
		return q
	}
	return s
}

// words splits a line at spaces outside of quotes, and takes the quotes off. A word that starts with '#' ends the line.
func words(s string) ([]string, error) {
	var out []string
	for {
		s = strings.TrimLeft(s, " \t\r")
		if s == "" || s[0] == '#' {
			return out, nil
		}
		end := strings.IndexAny(s, " \t\r\"")
		if end < 0 {
			return append(out, s), nil
		}
		word := s[:end]
		if s[end] == '"' {
			q, err := strconv.QuotedPrefix(s[end:])
			if err != nil {
				return nil, fmt.Errorf("a quote is not closed: %s", s)
			}
			v, err := strconv.Unquote(q)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", q, err)
			}
			word, end = word+v, end+len(q)
		}
		out, s = append(out, word), s[end:]
	}
}
