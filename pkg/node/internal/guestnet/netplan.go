package guestnet

import (
	"cmp"
	"regexp"
	"unicode/utf8"

	"go.yaml.in/yaml/v2"
)

// netplan only writes files for networkd or NetworkManager, and ours take precedence over those.
type netplan struct{ passive }

func (netplan) configure(*files, Plan) error { return nil }

func (netplan) readiness(f *files, p Plan, link string) (r readiness) {
	if !p.Systemd || !hasProgram(f, "netplan") {
		return unable
	}
	for _, name := range f.Glob("/etc/netplan/*.yaml") { // later files override
		var file struct {
			Network struct {
				Ethernets map[string]struct {
					DHCP4 *bool
					Match struct{ Name, MACAddress string }
				}
			}
		}
		if text := f.Read(name); cheapToDecode(text) {
			_ = yaml.Unmarshal([]byte(text), &file) // what cannot be read asks for no lease
		}
		for id, e := range file.Network.Ethernets {
			if e.DHCP4 != nil && e.Match.MACAddress == "" && matches(cmp.Or(e.Match.Name, id), link) {
				if r = unable; *e.DHCP4 {
					r = configured
				}
			}
		}
	}
	return r
}

// maxExpanded bounds the bytes of a file with its aliases expanded. The decoder works through each anew, and cannot be interrupted.
const maxExpanded = 4 << 20

var anchorOrAlias = regexp.MustCompile(`[&*][\w-]+`)

// cheapToDecode takes the worst case: each anchor has the whole text, and they are nested.
func cheapToDecode(text string) bool {
	if !utf8.ValidString(text) { // the decoder also takes UTF-16
		return false
	}
	words, count := anchorOrAlias.FindAllString(text, -1), map[string]int64{}
	for _, word := range words {
		count[word]++
	}
	size := int64(len(text))
	for _, word := range words {
		if word[0] == '&' && size <= maxExpanded {
			size *= 1 + count["*"+word[1:]]
		}
	}
	return size <= maxExpanded
}
