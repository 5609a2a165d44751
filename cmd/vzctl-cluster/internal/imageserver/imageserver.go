// Package imageserver finds and downloads container images on simplestreams servers and in OCI registries.
//
// What a server says is not trusted. Files are stored under their checksums, never under a name that the server gives.
// Errors that a user can act on are of type [cli.Error].
package imageserver

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// Options say how servers are reached.
type Options struct {
	// PlainHTTP allows HTTP without TLS also where the source neither is on loopback nor has an http:// URL.
	PlainHTTP bool
	// Stall is how long a server may send next to nothing. A search, or finding an image, may take 20 times as long.
	Stall time.Duration
	// Limit is the most bytes that an image's files may have together.
	Limit int64

	transport http.RoundTripper // nil: the default
	pause     time.Duration     // before a request is repeated; 0: the default
}

// Entry is something that a server offers. Registries tell only Source.
type Entry struct {
	Source  string   `json:"source"` // as [Parse] reads it
	Aliases []string `json:"aliases,omitempty"`
	OS      string   `json:"os,omitempty"`
	Release string   `json:"release,omitempty"`
	Variant string   `json:"variant,omitempty"`
	Version string   `json:"version,omitempty"`
	Size    int64    `json:"size,omitempty"` // of the download
}

// Image is one version of an image, ready for [Image.Download].
type Image struct {
	Name    string  // for its template; empty if the source gives none
	Version string  // the serial on a simplestreams server, or the tag in a registry
	Digest  v1.Hash // of the root's file, or of the manifest
	ID      v1.Hash // of its configuration, in a registry

	client *client
	blobs  []blob
	// arrange makes a directory with the blobs into something that package rootfs reads, and returns that.
	arrange func(dir string) (string, error)
}

// Size is the number of bytes to download.
func (i *Image) Size() (n int64) {
	for _, b := range i.blobs {
		n += b.size
	}
	return n
}

// server is one protocol.
type server interface {
	resolve(context.Context) (*Image, error)
	// list also returns the words that the source itself asks to search for.
	list(context.Context) ([]Entry, []string, error)
}

func (s Source) server(o Options) server {
	c := newClient(s, o)
	if s.streams != nil {
		return &streamServer{s, c}
	}
	return &registry{Source: s, client: c}
}

// asking limits the time for a server's lists and manifests.
func (o Options) asking(ctx context.Context) (context.Context, context.CancelFunc) {
	const stalls = 20
	limit := stalls * min(max(o.Stall, time.Second), math.MaxInt64/stalls)
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("the server has not answered in full within %v (see --timeout)", limit))
}

// Resolve finds the newest version for linux/amd64 of the image that s names.
func Resolve(ctx context.Context, s Source, o Options) (*Image, error) {
	ctx, cancel := o.asking(ctx)
	defer cancel()
	image, err := s.server(o).resolve(ctx)
	if err != nil {
		return nil, explain(s.String(), cmp.Or(context.Cause(ctx), err))
	}
	left := o.Limit
	for _, b := range image.blobs {
		if left -= b.size; left < 0 {
			return nil, cli.Errorf(cli.Usage, "%s is larger than the limit of %s for a template", s, cli.HumanSize(uint64(o.Limit)))
		}
	}
	return image, nil
}

// Search lists what the server of s has, if it contains all of words.
func Search(ctx context.Context, s Source, words []string, o Options) ([]Entry, error) {
	ctx, cancel := o.asking(ctx)
	defer cancel()
	entries, more, err := s.server(o).list(ctx)
	if err != nil {
		return nil, explain(s.String(), cmp.Or(context.Cause(ctx), err))
	}
	words = slices.Concat(more, words)
	return slices.DeleteFunc(entries, func(e Entry) bool {
		text := strings.ToLower(fmt.Sprintln(strings.TrimPrefix(e.Source, s.prefix), e.Aliases, e.OS, e.Release, e.Variant))
		return slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(text, strings.ToLower(w)) })
	}), nil
}

// isAMD64 knows the names that publishers give the nodes' architecture.
func isAMD64(arch string) bool { return arch == "amd64" || arch == "x86_64" }

// otherPlatforms is the error for an image that nodes cannot run.
func otherPlatforms(have []string) error {
	slices.Sort(have)
	return cli.Errorf(cli.NotFound, "it is only for %.200s; nodes run containers for linux/amd64", strings.Join(slices.Compact(have), ", "))
}

// malformed is the error for an answer that cannot be used.
func malformed(format string, args ...any) error {
	return cli.Errorf(cli.Conflict, format+"; check the address, or tell the server's operator", args...)
}
