package restic

import (
	"fmt"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var assignment = regexp.MustCompile(`^(?:export\s+)?([A-Za-z_][A-Za-z0-9_]*)\s*=\s*(.*)$`)

// parseEnv reads lines of KEY=VALUE. A value may be in quotes; nothing in it is expanded. Errors quote no line, which may hold a password.
func parseEnv(raw []byte) (env []string, err error) {
	if raw, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), raw); err != nil {
		return nil, err
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(raw))
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		m := assignment.FindStringSubmatch(line)
		if m == nil || strings.ContainsRune(line, 0) {
			return nil, fmt.Errorf("line %d is not KEY=VALUE", i+1)
		}
		value := m[2]
		if value != "" && (value[0] == '"' || value[0] == '\'') {
			inside, rest, closed := strings.Cut(value[1:], value[:1])
			if rest = strings.TrimSpace(rest); !closed || rest != "" && rest[0] != '#' {
				return nil, fmt.Errorf("line %d: the quotes do not enclose the whole value", i+1)
			}
			value = inside
		} else if comment := strings.Index(value, " #"); comment >= 0 {
			value = strings.TrimSpace(value[:comment])
		}
		env = append(env, m[1]+"="+value)
	}
	return env, nil
}
