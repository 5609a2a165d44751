package criu

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestTaskImages(t *testing.T) {
	dir := t.TempDir()
	seen := make(chan string, 16)
	w, err := WatchTaskImages(dir, func(path string) error {
		seen <- filepath.Base(path)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	write := func(name string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	open, err := os.Create(filepath.Join(dir, "mm-7.img"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"inventory.img", "core-7.img", "core-7.img.tmp", "pagemap-shmem-7.img", "files.img", "pagemap-7.img", "fs-7.img"} {
		write(name)
	}
	var got []string
	for range 3 {
		got = append(got, <-seen)
	}
	if want := []string{"core-7.img", "pagemap-7.img", "fs-7.img"}; !slices.Equal(got, want) {
		t.Errorf("told of %v, want %v: one is still being written", got, want)
	}
	open.Close()
	if name := <-seen; name != "mm-7.img" {
		t.Errorf("told of %s", name)
	}
	if err := w.Stop(); err != nil {
		t.Error(err)
	}
	write("core-8.img")
	if len(seen) > 0 {
		t.Errorf("told of %s when it had been stopped", <-seen)
	}
}

func TestTaskImagesFail(t *testing.T) {
	dir, broken := t.TempDir(), errors.New("broken")
	called := make(chan struct{})
	w, err := WatchTaskImages(dir, func(string) error { close(called); return broken })
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "core-1.img"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	<-called
	if err := w.Stop(); !errors.Is(err, broken) {
		t.Errorf("stopped with %v", err)
	}
}

// An image that the agent has edited is closed once more if a child, between its fork and its exec, had the descriptor.
func TestTaskImageIsToldOnce(t *testing.T) {
	dir, told := t.TempDir(), make(chan string, 8)
	w, err := WatchTaskImages(dir, func(path string) error { told <- filepath.Base(path); return nil })
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"core-1.img", "core-2.img", "core-1.img", "core-3.img"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := <-told + <-told + <-told; got != "core-1.imgcore-2.imgcore-3.img" {
		t.Error(got)
	}
	if err := w.Stop(); err != nil {
		t.Error(err)
	}
}
