package imageserver

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var sources = map[string]string{
	"images:debian/13":                      "https://images.linuxcontainers.org debian/13",
	"ubuntu:24.04":                          "https://cloud-images.ubuntu.com/releases 24.04",
	"ubuntu:20260101/amd64":                 "https://cloud-images.ubuntu.com/releases 20260101/amd64",
	" mirror:a/b@20260101_05:24\r\n":        "http://example.com:8080/lxc a/b@20260101_05:24",
	"https://example.com:8443/a/#b/c":       "https://example.com:8443/a b/c",
	"docker:ubuntu:24.04":                   "docker.io ubuntu:24.04",
	"docker://debian:13":                    "docker.io debian:13",
	"docker://example.com/a:1":              "example.com a:1",
	"docker.io/library/debian":              "docker.io library/debian",
	"localhost/a":                           "localhost a",
	"localhost:5000":                        "localhost:5000 ",
	"registry:5000/a/b:c":                   "registry:5000 a/b:c",
	"[::1]:5000/a":                          "[::1]:5000 a",
	"oci://registry/looks.like.a.host/base": "registry looks.like.a.host/base",
	"lab:base:1":                            "example.com/team base:1",
	"debian/13":                             "",
	"debian:13":                             "",
	"24.04/amd64":                           "",
	"images":                                "",
	"./root.tar":                            "",
	"file:///root.tar":                      "",
	"https://":                              "",
	"https://example.com/?a=b":              "",
	"oci://anna:secret@example.com/a":       "",
}

func TestParse(t *testing.T) {
	remotes := must(ParseRemotes("mirror=http://example.com:8080/lxc/, lab=oci://example.com/team/\n"))
	for text, want := range sources {
		s, err := Parse(text, remotes)
		if want == "" {
			fails(t, err, cli.Usage)
			continue
		}
		got := s.registry
		if !s.IsRegistry() {
			got = s.streams.String()
		}
		if got += " " + s.image; err != nil || got != want || !NamesServer(text) {
			t.Errorf("%q: %s, %v; want %s", text, got, err, want)
		}
	}
	for _, word := range []string{"debian", "debian/13", "24.04", "alpine/3.22"} {
		if NamesServer(word) {
			t.Errorf("%s names a server", word)
		}
	}
	for _, list := range []string{"images", "a=example.com", "A B=https://example.com", "=https://example.com"} {
		_, err := ParseRemotes(list)
		fails(t, err, cli.Usage, "entry 1")
	}
}

func FuzzParse(f *testing.F) {
	for text := range sources {
		f.Add(text, "lab=oci://example.com/team")
	}
	f.Fuzz(func(t *testing.T, text, list string) {
		if name := templateName(strings.Split(text, "/")...); name != "" && cluster.ValidateTemplateName(name) != nil {
			t.Errorf("name %q", name)
		}
		remotes, err := ParseRemotes(list)
		if err != nil {
			return
		}
		if s, err := Parse(text, remotes); err == nil && (s.host() == "" || s.String() == "") {
			t.Errorf("%+v has no host", s)
		}
	})
}
