package foreign

import (
	_ "embed"
	"errors"
	"slices"
	"strings"
	"sync"
)

//go:embed keys.txt
var keysText string

// The fates of a key, which keys.txt explains.
const (
	carried  = "carried"
	noEffect = "none"
	listed   = "listed"
	secret   = "secret"
	refused  = "refused"
)

// row says what becomes of some keys.
type row struct {
	fate, text string
	keys       []string
}

// rows has those of each section.
var rows = sync.OnceValue(func() map[string][]row {
	all, section := map[string][]row{}, ""
	for line := range strings.Lines(keysText) {
		if cells := strings.Split(line, "|"); line[0] == '[' {
			section = strings.Trim(line, "[]\n")
		} else if line[0] != '#' && len(cells) == 3 {
			all[section] = append(all[section], row{strings.TrimSpace(cells[0]), strings.TrimSpace(cells[2]), strings.Fields(cells[1])})
		}
	}
	return all
})

func rowOf(section, key string) (_ row, found bool) {
	for _, r := range rows()[section] {
		if slices.ContainsFunc(r.keys, func(pattern string) bool { return matches(pattern, strings.ReplaceAll(key, "/", "_")) }) {
			return r, true
		}
	}
	return row{}, false
}

// byTable does with a setting that is not carried what its row says.
func (c *Container) byTable(section, key string, s Setting) error {
	r, _ := rowOf(section, key)
	switch on, notSwitch := parseBool(s.Value); r.fate {
	case noEffect:
	case refused:
		if on || notSwitch != nil {
			return errors.New(r.text)
		}
	case secret:
		s.Value = "..."
		c.Note(s, "%s", r.text)
	case listed:
		if strings.Contains(s.Value, "lxc.environment") { // among raw settings
			s.Value = "..."
		}
		c.Note(s, "%s", r.text)
	default:
		c.Note(s, "not imported")
	}
	return nil
}
