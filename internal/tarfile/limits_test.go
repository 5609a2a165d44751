package tarfile

import (
	"archive/tar"
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimits(t *testing.T) {
	limittest.Try(t, "extents of a file in an archive", func(t *testing.T, n int64) error {
		text := fmt.Appendln(nil, n)
		for i := range n {
			text = fmt.Appendf(text, "%d\n1\n", 2*i)
		}
		text = append(text, make([]byte, padding(int64(len(text))))...)
		var b bytes.Buffer
		must(t, tar.NewWriter(&b).WriteHeader(&tar.Header{Name: "f", Size: int64(len(text)) + n,
			PAXRecords: map[string]string{standIn + "major": "1", standIn + "realsize": fmt.Sprint(2 * n)}}))
		_, err := NewReader(bytes.NewReader(append(bytes.ReplaceAll(b.Bytes(), []byte(standIn), []byte(sparsePrefix)), text...))).Next()
		return err
	})
	limittest.Try(t, "name and attributes of an entry together", func(t *testing.T, n int64) error {
		var b bytes.Buffer
		w, lead := tar.NewWriter(&b), fmt.Sprint(n, " comment=")
		must(t, w.WriteHeader(&tar.Header{Name: "records", Size: n}))
		fmt.Fprintln(w, lead+strings.Repeat("x", int(n)-len(lead)-1))
		must(t, w.WriteHeader(&tar.Header{Name: "f"}))
		retype(b.Bytes(), tar.TypeXHeader)
		_, err := NewReader(&b).Next()
		return err
	})
}
