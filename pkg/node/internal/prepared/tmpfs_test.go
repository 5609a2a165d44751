package prepared

import (
	"maps"
	"strings"
	"testing"
)

// The host's mountinfo and CRIU's image say the same of a tmpfs in different words.
func TestOptions(t *testing.T) {
	host, err1 := parseOptions("ro,size=4096k,mode=710,uid=1000007,gid=1000000,inode64", 0)
	image, err2 := parseOptions("size=4096k,mode=710,uid=7,gid=0,inode64", 1000000)
	if err1 != nil || err2 != nil || len(host) != 5 || !maps.Equal(host, image) {
		t.Error(host, image, err1, err2)
	}
	for _, options := range []string{"rw,sync", "rw,mpol=interleave:0", "rw,noswap", "uid=-1"} {
		if CanMake("tmpfs", options) {
			t.Errorf("%s would be lost", options)
		}
	}
}

func FuzzOptions(f *testing.F) {
	f.Add("rw,size=4096k,uid=7,inode64")
	f.Fuzz(func(t *testing.T, text string) {
		first, _ := parseOptions(text, 0)
		var words []string
		for name, value := range first {
			words = append(words, name+"="+value)
		}
		if again, err := parseOptions(strings.Join(words, ","), 0); err != nil || !maps.Equal(first, again) {
			t.Error(first, again, err)
		}
	})
}
