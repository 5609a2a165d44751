package inherit

import (
	"os"
	"path/filepath"
	"testing"
)

func TestHostSettingOfHugePages(t *testing.T) {
	defer func(path string) { thpSetting = path }(thpSetting)
	thpSetting = filepath.Join(t.TempDir(), "enabled")
	for text, want := range map[string]bool{"[always] madvise never\n": true, "always madvise [never]\n": false} {
		if err := os.WriteFile(thpSetting, []byte(text), 0o600); err != nil || hostAllowsHuge() != want {
			t.Errorf("%q: want %t (%v)", text, want, err)
		}
	}
}
