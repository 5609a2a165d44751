package cluster

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// MaxUserData is the size limit of [Spec.UserData] in bytes.
const MaxUserData = 32 << 10

// userDataStarts are the beginnings, in lower case, by which cloud-init knows a format. It ignores all else.
var userDataStarts = []string{"#cloud-config", "#!", "#include", "#cloud-boothook", "#part-handler", "## template: jinja"}

// checkUserData quotes nothing of the text, which may have secrets.
func checkUserData(p Param, s *Spec) error {
	text := strings.ToLower(strings.TrimSpace(s.UserData))
	size := fmt.Sprintf("%d bytes", len(s.UserData))
	switch {
	case len(s.UserData) > MaxUserData:
		return &InvalidError{p.Flag, size, fmt.Sprintf("larger than %d KiB", MaxUserData>>10), "put large files into the template, or fetch them with #include"}
	case !utf8.ValidString(s.UserData) || strings.ContainsRune(text, 0):
		return &InvalidError{p.Flag, size, "not text in UTF-8", "convert it"}
	case strings.Contains(text[:min(len(text), 4096)], "mime-version:"):
		return nil
	}
	for _, start := range userDataStarts {
		if strings.HasPrefix(text, start) {
			return nil
		}
	}
	return &InvalidError{p.Flag, size, "cloud-init would ignore it", "begin it with the line #cloud-config, or with #! for a script"}
}
