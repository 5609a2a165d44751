package imageserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// Limits of a simplestreams server.
const (
	maxStreamFile  = 128 << 20 // bytes of a list of products
	maxStreamFiles = 16        // lists of products
)

const streamIndex = "streams/v1/index.json"

// streamServer is a simplestreams server.
type streamServer struct {
	Source
	*client
}

// locate returns the URL of a path in an index, which must stay below the server's.
func (s *streamServer) locate(path string) (*url.URL, error) {
	clean := strings.TrimPrefix(strings.TrimPrefix(path, "./"), "/")
	if !fs.ValidPath(clean) || strings.ContainsFunc(clean, func(r rune) bool { return r < ' ' || r == '\\' }) {
		return nil, malformed("the index has the path %.200q, which is not below the server's URL", path)
	}
	u := *s.streams
	u.Path += "/" + clean
	return &u, nil
}

// read decodes one of the server's files.
func (s *streamServer) read(ctx context.Context, path string, limit int64, decode func(io.Reader) error) error {
	u, err := s.locate(path)
	if err != nil {
		return err
	}
	data, _, err := s.document(ctx, u, nil, limit)
	if err != nil {
		return err
	}
	err = decode(transform.NewReader(bytes.NewReader(data), unicode.BOMOverride(transform.Nop)))
	if _, explained := errors.AsType[*cli.Error](err); err != nil && !explained {
		return malformed("%.200s is not a simplestreams file (%.200v)", path, err)
	}
	return err
}

// products returns those of all lists of images.
func (s *streamServer) products(ctx context.Context) ([]product, error) {
	var index struct {
		Index map[string]struct{ Datatype, Path string }
	}
	if err := s.read(ctx, streamIndex, maxMember, func(r io.Reader) error { return json.NewDecoder(r).Decode(&index) }); err != nil {
		if cli.AsError(explain("", err)).Code == cli.NotFound {
			err = cli.Errorf(cli.NotFound, "there is no %s, so it is no simplestreams server; a registry is named oci://HOST, and a single file goes to 'template import'", streamIndex)
		}
		return nil, err
	}
	paths := map[string]bool{}
	for _, entry := range index.Index {
		if entry.Datatype == "image-downloads" {
			paths[entry.Path] = true
		}
	}
	switch {
	case index.Index == nil:
		return nil, malformed("%s is not a simplestreams index", streamIndex)
	case len(paths) > maxStreamFiles:
		return nil, malformed("the index has %d lists of images, and the limit is %d", len(paths), maxStreamFiles)
	}
	var all []product
	var kept budget
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		var list map[string]product
		err := s.read(ctx, path, maxStreamFile, func(r io.Reader) (err error) {
			list, err = readProducts(r, &kept)
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, key := range slices.Sorted(maps.Keys(list)) {
			all = append(all, list[key])
		}
	}
	return all, nil
}

func (s *streamServer) list(ctx context.Context) (entries []Entry, words []string, err error) {
	products, err := s.products(ctx)
	for _, p := range products {
		versions, aliases := p.newestFirst(), p.aliases()
		if !isAMD64(p.Arch) || len(versions) == 0 {
			continue
		}
		entries = append(entries, Entry{Source: s.prefix + aliases[0], Aliases: aliases, OS: p.OS, Release: cmp.Or(p.Title, p.Release), Variant: p.Variant,
			Version: versions[0].serial, Size: versions[0].root.size()})
	}
	return entries, []string{s.image}, err
}

func (s *streamServer) resolve(ctx context.Context) (*Image, error) {
	products, err := s.products(ctx)
	if err != nil {
		return nil, err
	}
	alias, wanted, _ := strings.Cut(s.image, "@")
	alias = cmp.Or(strings.ToLower(strings.Trim(alias, "/")), "default")
	p, version, err := s.choose(products, alias, wanted)
	if err != nil {
		return nil, err
	}
	root := version.root
	b := blob{size: root.size()}
	if b.url, err = s.locate(root.Path); err != nil {
		return nil, err
	}
	if b.digest, err = v1.NewHash("sha256:" + strings.ToLower(root.SHA256)); err != nil || b.size == 0 {
		return nil, malformed("the index lacks a valid SHA-256 checksum or size for %.200s, so it cannot be verified", root.Path)
	}
	return &Image{
		Name: s.name(p, alias), Version: version.serial, Digest: b.digest, client: s.client, blobs: []blob{b},
		arrange: func(dir string) (string, error) { return blobPath(dir, b.digest), nil },
	}, nil
}

// answersTo tells whether alias, which is in lower case, names the product, with or without its architecture.
func (p product) answersTo(alias string) bool {
	if i := strings.LastIndex(alias, "/"); i > 0 && (alias[i+1:] == p.Arch || isAMD64(alias[i+1:]) && isAMD64(p.Arch)) {
		alias = alias[:i]
	}
	return slices.ContainsFunc(p.aliases(), func(a string) bool { a = strings.ToLower(a); return a == alias || a == alias+"/default" })
}

// choose returns the wanted version, or else the newest, among the products of an alias.
func (s *streamServer) choose(products []product, alias, wanted string) (best product, version build, err error) {
	var others, versions []string
	for _, p := range products {
		if !p.answersTo(alias) {
			continue
		}
		own := p.newestFirst()
		switch {
		case !isAMD64(p.Arch):
			others = append(others, p.Arch)
			continue
		case len(own) == 0:
			others = append(others, "virtual machines")
		}
		for _, v := range own {
			versions = append(versions, v.serial)
			if v.serial == wanted || wanted == "" && (version.serial == "" || compareVersions(v.serial, version.serial) > 0) {
				best, version = p, v
			}
		}
	}
	switch {
	case version.serial != "":
		return best, version, nil
	case len(versions) > 0:
		return best, version, cli.Errorf(cli.NotFound, "no such version; the server has %.200s", strings.Join(versions, ", "))
	case len(others) > 0:
		return best, version, otherPlatforms(others)
	}
	return best, version, cli.Errorf(cli.NotFound, "no such image; 'template search %s' lists what the server has", Source{prefix: s.prefix})
}

// name makes debian-13 of debian/13/default/amd64, and ubuntu-24.04 of ubuntu:24.04.
func (s *streamServer) name(p product, alias string) string {
	parts := slices.DeleteFunc(strings.Split(alias, "/"), func(part string) bool { return part == "default" || isAMD64(part) })
	if os := strings.ToLower(p.OS); len(parts) == 0 || len(parts) == 1 && !strings.HasPrefix(parts[0], os) {
		if strings.HasPrefix(s.remote, os) {
			os = s.remote
		}
		parts = slices.Insert(parts, 0, os)
	}
	return templateName(parts...)
}
