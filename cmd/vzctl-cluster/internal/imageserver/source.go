package imageserver

import (
	"cmp"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// DefaultRemote is searched if no other is named.
const DefaultRemote = "images"

// Remotes are the addresses of servers by name: an http(s):// URL for simplestreams, oci://HOST for a registry.
type Remotes map[string]string

var remoteNameRE = regexp.MustCompile(`^[a-z][a-z0-9_-]*$`)

// ParseRemotes returns the well-known remotes, changed and extended by a list of NAME=URL.
func ParseRemotes(list string) (Remotes, error) {
	r := Remotes{
		DefaultRemote:    "https://images.linuxcontainers.org",
		"ubuntu":         "https://cloud-images.ubuntu.com/releases",
		"ubuntu-daily":   "https://cloud-images.ubuntu.com/daily",
		"ubuntu-minimal": "https://cloud-images.ubuntu.com/minimal/releases",
		"docker":         "oci://docker.io",
	}
	for i, pair := range strings.Fields(strings.ReplaceAll(list, ",", " ")) {
		name, address, _ := strings.Cut(pair, "=")
		if _, err := parseURL(address); err != nil || !remoteNameRE.MatchString(name) {
			return nil, cli.Errorf(cli.Usage, "entry %d is not like mirror=https://images.example.org or lab=oci://registry.example.org", i+1) // it may hold a password
		}
		r[name] = address
	}
	return r, nil
}

// Source names a server, and perhaps an image on it.
type Source struct {
	streams  *url.URL // of a simplestreams server; nil: it is a registry
	registry string   // HOST[:PORT], and perhaps a path that all of the remote's repositories share
	remote   string   // empty if it was given by its address
	prefix   string   // what stands before image in the text, without a password
	image    string   // ALIAS[@VERSION], or REPOSITORY[:TAG][@DIGEST]
}

func (s Source) String() string {
	if s.image == "" {
		return strings.TrimRight(s.prefix, "#/")
	}
	return s.prefix + s.image
}

// IsRegistry tells whether the server is an OCI registry.
func (s Source) IsRegistry() bool { return s.streams == nil }

// NamesServer tells a source from a word to search for.
func NamesServer(text string) bool { return strings.Contains(text, ":") || startsWithHost(text) }

var (
	portRE   = regexp.MustCompile(`:[0-9]+$`)
	domainRE = regexp.MustCompile(`^([A-Za-z0-9-]+\.)+[A-Za-z][A-Za-z0-9-]*$`)
)

// startsWithHost tells whether text begins as Docker's references to other registries do.
func startsWithHost(text string) bool {
	first, _, slash := strings.Cut(text, "/")
	host := portRE.ReplaceAllString(first, "")
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	isHost := err == nil || host == "localhost" || domainRE.MatchString(host)
	if host != first && slash {
		return isHost || remoteNameRE.MatchString(host)
	}
	return isHost && (slash || host != first)
}

// Parse reads REMOTE:IMAGE, URL#ALIAS, or a registry's HOST/REPOSITORY with or without oci:// or docker://.
func Parse(text string, remotes Remotes) (Source, error) {
	text = strings.TrimSpace(text)
	name, image, _ := strings.Cut(text, ":")
	switch address, known := remotes[name]; {
	case strings.HasPrefix(image, "//"):
		if name == "docker" && !startsWithHost(image[2:]) { // as skopeo reads it
			return Parse("docker:"+strings.TrimLeft(image, "/"), remotes)
		}
		return parseURL(text)
	case known && name != text:
		s, err := parseURL(address)
		if s.IsRegistry() && s.image != "" {
			s.registry += "/" + s.image
		}
		s.remote, s.prefix, s.image = name, name+":", image
		return s, err
	case startsWithHost(text):
		return parseURL("oci://" + text)
	}
	return Source{}, cli.Errorf(cli.Usage, "%q names no server; write it like images:debian/13, docker:debian:13, ghcr.io/owner/image:tag or "+
		"https://images.example.org#debian/13, or add a remote to VZ_REMOTES", text)
}

func parseURL(text string) (Source, error) {
	switch scheme, rest, _ := strings.Cut(text, "://"); strings.ToLower(scheme) {
	case "oci", "docker":
		host, image, _ := strings.Cut(rest, "/")
		if u, err := url.Parse("//" + host); err != nil || u.Host != host || u.Hostname() == "" {
			return Source{}, cli.Errorf(cli.Usage, "a registry's address is HOST or HOST:PORT; for a password use 'docker login'")
		}
		return Source{registry: host, prefix: "oci://" + host + "/", image: strings.TrimRight(image, "/")}, nil
	case "http", "https":
		address, image, _ := strings.Cut(text, "#")
		u, err := url.Parse(address)
		if err != nil || u.Hostname() == "" || u.RawQuery != "" {
			return Source{}, cli.Errorf(cli.Usage, "a server's URL is like https://images.example.org/path, without a query")
		}
		u.Path, _, _ = strings.Cut(u.Path+"/", "/streams/v1/") // that of an index is taken too
		u.Path, u.RawPath, u.ForceQuery = strings.TrimRight(u.Path, "/"), "", false
		public := *u
		public.User = nil
		return Source{streams: u, prefix: public.String() + "#", image: image}, nil
	}
	return Source{}, cli.Errorf(cli.Usage, "an address begins with https://, http:// or oci://; 'template import' reads local files")
}

// host is the server's name or address, without the port.
func (s Source) host() string {
	if s.streams != nil {
		return s.streams.Hostname()
	}
	host, _, _ := strings.Cut(s.registry, "/")
	name, _, _ := net.SplitHostPort(host)
	return cmp.Or(name, strings.Trim(host, "[]"))
}

var notInNameRE = regexp.MustCompile(`[^a-z0-9._]+`)

// templateName joins parts to a template's name; empty if that is not a valid one.
func templateName(parts ...string) string {
	name := strings.Trim(notInNameRE.ReplaceAllString(strings.ToLower(strings.Join(parts, "-")), "-"), "-._")
	if cluster.ValidateTemplateName(name) != nil {
		return ""
	}
	return name
}
