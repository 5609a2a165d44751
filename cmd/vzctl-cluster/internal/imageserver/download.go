package imageserver

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// blob is a file of known size and checksum.
type blob struct {
	url    *url.URL
	size   int64 // above 0
	digest v1.Hash
}

// blobPath is where an OCI layout has a blob.
func blobPath(dir string, digest v1.Hash) string {
	return filepath.Join(dir, "blobs", digest.Algorithm, digest.Hex)
}

// Progress is told how many of the image's bytes are here, and how many of them have just arrived.
type Progress func(have, arrived int64)

// Download fetches and verifies what d lacks of the image, and returns the file or directory that holds the root.
func (i *Image) Download(ctx context.Context, d *Dir, progress Progress) (string, error) {
	total := i.Have(d)
	for _, b := range i.blobs {
		others := total - b.have(d)
		if err := i.client.download(ctx, b, blobPath(d.path, b.digest), func(have, arrived int64) { progress(others+have, arrived) }); err != nil {
			return "", explain("download", err)
		}
		total = others + b.size
	}
	root, err := i.arrange(d.path)
	if err != nil {
		return "", explain("download", err)
	}
	return root, nil
}

// Have is the number of the image's bytes that d holds, verified or not.
func (i *Image) Have(d *Dir) (n int64) {
	for _, b := range i.blobs {
		n += b.have(d)
	}
	return n
}

func (b blob) have(d *Dir) int64 {
	st, err := os.Stat(blobPath(d.path, b.digest))
	if err != nil {
		return 0
	}
	return min(st.Size(), b.size)
}

// download completes and verifies a file. What is known to be wrong is discarded.
func (c *client) download(ctx context.Context, b blob, file string, progress Progress) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	t := &transfer{client: c, blob: b, file: f, have: st.Size(), pieced: st.Size() > 0, progress: progress}
	for first := true; ; first = false {
		furthest := t.have // a server that always starts over makes no progress by sending the same part again
		err := c.retry(ctx, func() (bool, error) {
			before := furthest
			err := t.fetch(ctx)
			furthest = max(furthest, t.have)
			if _, stalled := errors.AsType[*stallError](err); stalled {
				return furthest >= before+leastProgress, err
			}
			return furthest > before, err
		})
		if err != nil {
			return err
		}
		got, err := t.checksum()
		if err != nil || got == b.digest {
			return err
		}
		pieced := t.pieced
		if err := t.discard(); err != nil {
			return err
		}
		if !pieced || !first {
			return mismatch(b, "the checksum %s, not %s", got, b.digest)
		}
	}
}

func mismatch(b blob, format string, args ...any) error {
	return cli.Errorf(cli.Conflict, "%.200s has %s as published; the server's copy is damaged or is being replaced, so try later or on another server",
		b.url.Path, fmt.Sprintf(format, args...))
}

// transfer is a blob on its way into a file.
type transfer struct {
	*client
	blob
	file     *os.File
	have     int64
	pieced   bool // from several answers, between which the server's file may have changed
	progress Progress
}

// fetch asks once for the rest.
func (t *transfer) fetch(ctx context.Context) error {
	if t.progress(min(t.have, t.size), 0); t.have >= t.size {
		return nil
	}
	header := http.Header{"Accept-Encoding": {"identity"}} // ranges and checksums are of the file as it is stored
	if t.have > 0 {
		header.Set("Range", fmt.Sprintf("bytes=%d-", t.have))
	}
	resp, err := t.get(ctx, t.url, header)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusPartialContent && strings.HasPrefix(resp.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", t.have)):
		t.pieced = true
	case resp.StatusCode != http.StatusOK: // not the range that was asked for
		if err := t.discard(); err != nil {
			return err
		}
		return t.fetch(ctx)
	case resp.ContentLength >= 0 && resp.ContentLength != t.size:
		return mismatch(t.blob, "%d bytes, not %d", resp.ContentLength, t.size)
	default:
		if err := t.discard(); err != nil {
			return err
		}
	}
	if _, err := io.Copy(t, io.LimitReader(resp.Body, t.size-t.have+1)); err != nil && t.have < t.size {
		return fmt.Errorf("the download was interrupted: %w", err)
	}
	if t.have < t.size {
		return errors.New("the download was interrupted")
	}
	return nil // a byte too many fails the checksum
}

func (t *transfer) Write(p []byte) (int, error) {
	n, err := t.file.Write(p)
	t.have += int64(n)
	t.progress(min(t.have, t.size), int64(n))
	return n, err
}

func (t *transfer) discard() error {
	if t.pieced = false; t.have == 0 {
		return nil
	}
	t.have = 0
	return t.file.Truncate(0)
}

func (t *transfer) checksum() (v1.Hash, error) {
	return checksum(t.digest.Algorithm, io.NewSectionReader(t.file, 0, t.have))
}

func checksum(algorithm string, r io.Reader) (v1.Hash, error) {
	h, err := v1.Hasher(algorithm)
	if err != nil {
		return v1.Hash{}, err
	}
	_, err = io.Copy(h, r)
	return v1.Hash{Algorithm: algorithm, Hex: hex.EncodeToString(h.Sum(nil))}, err
}
