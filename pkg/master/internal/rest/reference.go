package rest

import (
	"embed"
	"fmt"
	"io/fs"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// referenceFiles have the texts of the OpenAPI document, in sections like this:
//
//	Spec: The description of the schema, if it has a name in the document.
//		swap_bytes [bytes]: The description of a property.
//
// A section is named after the Go type that declares the properties, with its package unless that is cluster, or is proto.MESSAGE.
// A property that its section lacks is looked for in the section that the heading names with "like", and then in common.txt.
// routes.txt has sections for parameters, tags and operations. The brackets may hold:
//
//	UNIT       a key of [units]; durations and epochs need none
//	=SET       a key of [sets]; the types in [enums] need none
//	?          an answer may have "" too
//	!          a request may not have "", which otherwise stands for the default
//	ignored    a request may have any text
//	e.g. A B   examples, up to the closing bracket
//	like NAME  alone, in a heading
//
//go:embed reference/*.txt
var referenceFiles embed.FS

// entry is one line of the reference.
type entry struct {
	text, unit, set, like            string
	examples                         []any
	emptyAnswer, noEmptyIn, ignoreIn bool
	used                             bool
}

// reference has the entries by SECTION or SECTION.NAME.
type reference map[string]*entry

func readReference() (reference, error) {
	files, err := fs.Glob(referenceFiles, "reference/*.txt")
	if err != nil {
		return nil, err
	}
	ref := reference{}
	for _, file := range files {
		text, err := referenceFiles.ReadFile(file)
		if err == nil {
			err = ref.read(string(text))
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
	}
	ref.addParams()
	return ref, nil
}

// addParams describes the members of a spec by their rows. What the files say of one is added to that.
func (ref reference) addParams() {
	sections := strings.NewReplacer("Spec.net.", "Network.", "Spec.rules.", "Rules.", "Spec.unlimited.", "Unlimited.")
	for _, p := range cluster.Params() {
		if strings.HasPrefix(p.Field, "resources.") { // nodes have that schema too
			continue
		}
		key, e := sections.Replace("Spec."+p.Field), &entry{text: p.Describe(func(n uint64) string { return fmt.Sprint(n) }), unit: p.Unit}
		if p.Kind != cluster.ParamNumber && p.Kind != cluster.ParamSwitch {
			_ = e.mark("e.g. " + p.Example) // any examples are valid
			if p.Default != "" {
				e.text += " Absent: " + p.Default + "."
			}
		}
		if p.Effect == cluster.EffectFixed {
			e.text += " An update cannot change it."
		}
		if more := ref[key]; more != nil {
			e.text += " " + more.text
		}
		ref[key] = e
	}
}

func (ref reference) read(text string) error {
	section := ""
	for line := range strings.Lines(text) {
		head, description, _ := strings.Cut(strings.TrimSpace(line), ": ")
		key, marks, _ := strings.Cut(head, " [")
		if line[0] == '\t' {
			key = section + "." + key
		} else if section = key; description == "" && marks == "" {
			continue
		}
		if ref[key] != nil {
			return fmt.Errorf("%s is described twice", key)
		}
		ref[key] = &entry{text: description}
		if err := ref[key].mark(strings.TrimSuffix(marks, "]")); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

func (e *entry) mark(marks string) error {
	if like, ok := strings.CutPrefix(marks, "like "); ok {
		e.like = like
		return nil
	}
	marks, examples, _ := strings.Cut(marks, "e.g. ")
	for example := range strings.FieldsSeq(examples) {
		e.examples = append(e.examples, example)
	}
	for mark := range strings.FieldsSeq(marks) {
		_, isUnit := units[mark]
		switch {
		case isUnit:
			e.unit = mark
		case mark[0] == '=' && sets[mark[1:]] != nil:
			e.set = mark[1:]
		case mark == "?":
			e.emptyAnswer = true
		case mark == "!":
			e.noEmptyIn = true
		case mark == "ignored":
			e.ignoreIn = true
		default:
			return fmt.Errorf("%q is neither a unit nor a set", mark)
		}
	}
	return nil
}

// find returns nil for a key without an entry.
func (ref reference) find(key string) *entry {
	e := ref[key]
	if e != nil {
		e.used = true
	}
	return e
}

// property returns the key that describes a property of a section.
func (ref reference) property(section, name string) string {
	own := section + "." + name
	switch heading := ref[section]; {
	case ref[own] != nil:
	case heading != nil && ref[heading.like+"."+name] != nil:
		return ref.find(section).like + "." + name
	case ref["common."+name] != nil:
		return "common." + name
	}
	return own
}

// text is empty for a key without an entry.
func (ref reference) text(key string) string {
	if e := ref.find(key); e != nil {
		return e.text
	}
	return ""
}
