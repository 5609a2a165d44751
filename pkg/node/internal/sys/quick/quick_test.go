package quick

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFiles(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := Read(file, nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	for _, size := range []int{1 << 20, readSize + 1, readSize, 1, 0} {
		want := bytes.Repeat([]byte(strconv.Itoa(size)), size)[:size]
		same := false
		err := errors.Join(WriteFile(file, want, 0o600), Read(file, func(b []byte) error { same = bytes.Equal(b, want); return nil }))
		if err != nil || !same {
			t.Errorf("%d bytes: same %v, %v", size, same, err)
		}
	}
	if err := WriteFile("/dev/full", []byte{1}, 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("a full device: %v", err)
	}
}

func TestNamesAndMap(t *testing.T) {
	dir := t.TempDir()
	var want []string
	for i := range 500 {
		want = append(want, fmt.Sprintf("%040d", i))
	}
	made := Map(want, func(name string) string {
		if err := WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Error(err)
		}
		return name
	})
	got, err := Names(dir)
	if slices.Sort(got); err != nil || !slices.Equal(got, want) || !slices.Equal(made, want) {
		t.Errorf("made %v, listed %v, %v", made, got, err)
	}
}
