// Package shell writes the words of commands that a user may paste.
package shell

import (
	"regexp"
	"strings"
)

var plainRE = regexp.MustCompile(`^[\w/.,:=+@-]+$`)

// Word quotes a text, unless a shell takes it as it is.
func Word(text string) string {
	if plainRE.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
