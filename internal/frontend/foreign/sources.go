package foreign

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// plainNameRE matches the names that every kind of ifupdown takes from a directory.
var plainNameRE = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// sources returns /etc/network/interfaces and the files that it includes. unread is what it may include besides.
func (g *Guest) sources() (names []string, unread []Setting) {
	names = g.glob("etc/network/interfaces")
	patterns := 0
	for i := 0; i < len(names); i++ {
		for line := range strings.Lines(g.files[names[i]]) {
			words := strings.Fields(line)
			if len(words) < 2 || !strings.HasPrefix(words[0], "source") {
				continue
			}
			list := func(value string) {
				unread = append(unread, Setting{Parameter: "/" + names[i] + " " + words[0], Value: value})
			}
			for _, word := range words[1:] {
				if word[0] == '#' {
					break
				}
				if patterns++; patterns > maxGuestFiles {
					list(word)
					return names, unread
				}
				pattern, directory := strings.Trim(word, `"'`), words[0] != "source"
				if !path.IsAbs(pattern) {
					pattern = path.Join("/", path.Dir(names[i]), pattern)
				}
				if directory {
					pattern += "/*"
				}
				if pattern = path.Clean(pattern)[1:]; !includeRE.MatchString(pattern) || strings.ContainsAny(pattern, "$`{!") {
					list(word)
					continue
				}
				for _, name := range g.glob(pattern) {
					switch base := path.Base(name); {
					case slices.Contains(names, name), base[0] == '.' && path.Base(pattern)[0] != '.':
					case slices.Contains(g.opaque, name), directory && !plainNameRE.MatchString(base):
						list("/" + name)
					default:
						names = append(names, name)
					}
				}
			}
		}
	}
	return names, unread
}
