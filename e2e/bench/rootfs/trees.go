package main

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
)

// unpack makes a container's root of a template.
func unpack(template, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	out, err := exec.Command("tar", "-C", dir, "--numeric-owner", "--xattrs", "--xattrs-include=*", "--acls", "-xpf", template).CombinedOutput()
	if err != nil {
		return fmt.Errorf("unpack %s: %w: %s", template, err, out)
	}
	return nil
}

const perDirectory = 500

// smallFile names the i-th of the small files.
func smallFile(dir string, i int) string {
	return filepath.Join(dir, fmt.Sprintf("%03d", i/perDirectory), fmt.Sprintf("%06d", i))
}

// smallFiles makes n files of up to 8 KiB from pieces of the files below from, so that their content is neither random nor all the same.
func smallFiles(dir, from string, n int) error {
	material, err := material(from, 64<<20)
	if err != nil {
		return err
	}
	r := rand.New(rand.NewPCG(1, 1))
	for i := range n {
		name := smallFile(dir, i)
		if i%perDirectory == 0 {
			if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
				return err
			}
		}
		size := r.IntN(8 << 10)
		at := r.IntN(len(material) - size)
		if err := os.WriteFile(name, material[at:at+size], 0o644); err != nil {
			return err
		}
	}
	return nil
}

func material(from string, size int) ([]byte, error) {
	var all []byte
	err := filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		if all = append(all, b...); len(all) > size {
			return fs.SkipAll
		}
		return err
	})
	if err == nil && len(all) < 1<<20 {
		err = fmt.Errorf("%s has too little in it", from)
	}
	return all, err
}

// changeFiles gives n of the small files a new line each.
func changeFiles(r *rand.Rand, dir string, files, n int) error {
	for range n {
		f, err := os.OpenFile(smallFile(dir, r.IntN(files)), os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(f, "one more line", r.Uint64())
		if closeErr := f.Close(); err != nil || closeErr != nil {
			return fmt.Errorf("change a file: %w, %w", err, closeErr)
		}
	}
	return nil
}

const (
	sparseSize = 4 << 30
	sparsePart = 64 << 10
)

// sparseFile makes a file of sparseSize of which a tenth is there, in 64 KiB pieces.
func sparseFile(name string) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(name, nil, 0o644); err != nil {
		return err
	}
	if err := os.Truncate(name, sparseSize); err != nil {
		return err
	}
	return changeSparse(rand.New(rand.NewPCG(2, 2)), name, 10)
}

// changeSparse writes so many percent of the file anew, in pieces of 64 KiB that do not lie on a border of anything.
func changeSparse(r *rand.Rand, name string, percent int) error {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	piece := make([]byte, sparsePart)
	for range sparseSize / sparsePart * percent / 100 {
		for i := range piece {
			piece[i] = byte(r.Uint32() & 0x3f) // compresses by a quarter
		}
		if _, err := f.WriteAt(piece, r.Int64N(sparseSize-sparsePart)); err != nil {
			return err
		}
	}
	return nil
}
