// Package envfile reads a file as systemd reads a unit's EnvironmentFile (systemd.exec(5)), and splits a value as $NAME in ExecStart does.
// e2e/vm compares both with systemd itself.
package envfile

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	lineEnds = "\n\r"
	blanks   = " \t"
)

// CommentsEndSince is the first systemd in which a backslash does not continue a comment on the next line.
const CommentsEndSince = 254

// File is what a unit gets from a file.
type File struct {
	Vars map[string]string
	// Ignored are the beginnings of the lines that are neither comments nor assignments to a valid name.
	Ignored []string
}

var validName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// Parse reads text as that version of systemd does. An error means that the unit does not start.
func Parse(text string, systemd int) (File, error) {
	if strings.Contains(text, "\x00") {
		return File{}, errors.New("it has a NUL byte; save it as UTF-8")
	}
	f, in := File{Vars: map[string]string{}}, input(text)
	for in.skip(blanks + lineEnds); in != ""; in.skip(blanks + lineEnds) {
		if in[0] == '#' || in[0] == ';' {
			in.comment(systemd < CommentsEndSince)
			continue
		}
		name := strings.TrimRight(in.next()+in.until("="+lineEnds), blanks)
		if in.next() != "=" {
			f.Ignored = append(f.Ignored, name)
			continue
		}
		switch value := in.value(); {
		case !isText(name) || !isText(value):
			return File{}, fmt.Errorf("the assignment to %q is not UTF-8", name)
		case validName.MatchString(name):
			f.Vars[name] = value
		default:
			f.Ignored = append(f.Ignored, name+"=")
		}
	}
	return f, nil
}

// isText is stricter than [utf8.ValidString], as systemd is.
func isText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return unicode.Is(unicode.Noncharacter_Code_Point, r) })
}

// Words splits a value into arguments. Quotes group and need not be closed, and a backslash protects the next byte, also within quotes.
func Words(value string) (words []string) {
	in := input(value)
	for in.skip(blanks + lineEnds); in != ""; in.skip(blanks + lineEnds) {
		words = append(words, in.word())
	}
	return words
}

// input is the text that is still to be read.
type input string

func (in *input) take(n int) string {
	s := string((*in)[:n])
	*in = (*in)[n:]
	return s
}

// next takes one byte, or none at the end.
func (in *input) next() string { return in.take(min(1, len(*in))) }

func (in *input) skip(set string) { *in = input(strings.TrimLeft(string(*in), set)) }

// until takes all before the first byte of a set.
func (in *input) until(set string) string {
	if i := strings.IndexAny(string(*in), set); i >= 0 {
		return in.take(i)
	}
	return in.take(len(*in))
}

func (in *input) comment(continues bool) {
	for in.until(`\` + lineEnds); in.next() == `\`; in.until(`\` + lineEnds) {
		if escaped := in.next(); !continues && strings.Contains(lineEnds, escaped) {
			return
		}
	}
}

// value is any number of quoted parts, without the blanks around them, and then the rest of the line, in which quotes are ordinary.
func (in *input) value() string {
	var b strings.Builder
	for {
		in.skip(blanks)
		switch {
		case strings.HasPrefix(string(*in), `'`):
			in.next()
			b.WriteString(in.until(`'`))
			in.next()
		case strings.HasPrefix(string(*in), `"`):
			in.next()
			in.doubleQuoted(&b)
		default:
			in.unquoted(&b)
			return b.String()
		}
	}
}

func (in *input) doubleQuoted(b *strings.Builder) {
	for b.WriteString(in.until(`"\`)); in.next() == `\`; b.WriteString(in.until(`"\`)) {
		switch escaped := in.next(); escaped {
		case "\n", "":
		case `"`, `\`, "`", "$":
			b.WriteString(escaped)
		default:
			b.WriteString(`\` + escaped)
		}
	}
}

func (in *input) unquoted(b *strings.Builder) {
	for {
		part := in.until(`\` + lineEnds)
		if in.next() != `\` {
			b.WriteString(strings.TrimRight(part, blanks))
			return
		}
		b.WriteString(part + strings.Trim(in.next(), lineEnds))
	}
}

func (in *input) word() string {
	var b strings.Builder
	for quote := ""; ; {
		switch c := in.next(); {
		case c == "", quote == "" && strings.Contains(blanks+lineEnds, c):
			return b.String()
		case c == `\`:
			b.WriteString(in.next())
		case c == quote:
			quote = ""
		case quote == "" && (c == `"` || c == `'`):
			quote = c
		default:
			b.WriteString(c)
		}
	}
}
