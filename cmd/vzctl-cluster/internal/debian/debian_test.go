package debian

import (
	"strings"
	"testing"
)

func TestBadRecipe(t *testing.T) {
	for want, r := range map[string]Recipe{
		"debian-12 and debian-13": {Release: "ubuntu"},
		`"--hook=x"`:              {Release: "debian-12", Include: []string{"vim", "--hook=x"}},
		`"./local.deb"`:           {Release: "debian-13", Include: []string{"./local.deb"}},
		"--mirror":                {Release: "debian-13", Mirror: "nearby"},
	} {
		if err := r.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %s", r, err, want)
		}
	}
}
