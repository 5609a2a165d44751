package sharedmem

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "allocate" {
		if err := Allocate(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// asCRIU does with each segment what CRIU does when it restores one, and prints the first byte of each page, or what it found in the place of pages.
const asCRIU = `
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "vz/segments.h"

int main(int argc, char **argv)
{
	int images = open(argv[1], O_RDONLY | O_DIRECTORY);
	char link[64];

	for (int i = 2; i < argc; i++) {
		char name[64], byte;
		int heap = !strcmp(argv[i], "10");
		int f = memfd_create(heap ? "heap" : "/dev/zero", heap ? MFD_ALLOW_SEALING : 0);

		if (ftruncate(f, 6 * 4096))
			return 1;
		printf("%s: taken %d:", argv[i], vz_take_segment(images, "` + criu.SegmentSocket + `", atoi(argv[i]), f));
		for (int page = 0; pread(f, &byte, 1, page * 4096) == 1; page++)
			printf(" %d", byte);
		printf(", %ld data, seals %d, ", (long)lseek(f, 0, SEEK_DATA), fcntl(f, F_GET_SEALS));
		snprintf(name, sizeof(name), "/proc/self/fd/%d", f);
		fflush(stdout);
		printf("%.*s\n", (int)readlink(name, link, sizeof(link)), link);
	}
	return 0;
}
`

// CRIU finds segments as they were when the container was frozen, whatever they were when they were made, and copies those that are not ready itself.
func TestSegments(t *testing.T) {
	dir, images, cgroup := t.TempDir(), t.TempDir(), t.TempDir()
	store, err := pagestore.Create(filepath.Join(dir, "store"), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Remove()
	put := func(id, first uint64, pages ...byte) {
		t.Helper()
		r := memory.Run{Space: memory.Space{Shared: true, ID: id}, First: first, Pages: uint64(len(pages)), Name: "/dev/zero"}
		switch id {
		case 10:
			r.Name = "heap"
		case 11:
			r.Name = "" // of System V: nobody can make it but CRIU
		}
		for _, b := range pages {
			r.Content = append(r.Content, bytes.Repeat([]byte{b}, memory.PageSize)...)
		}
		if err := store.Put(r); err != nil {
			t.Fatal(err)
		}
	}
	put(7, 0, 1, 2, 3, 4)
	put(8, 0, 1)
	put(10, 0, 8)
	put(11, 0, 1)
	if s, err := Make(t.Context(), store, cgroup, 11*memory.PageSize, os.Getuid(), nil); s != nil || err != nil {
		t.Errorf("six pages in a cgroup that may have eleven: %v, %v", s, err)
	}
	s, err := Make(t.Context(), store, cgroup, 12*memory.PageSize, os.Getuid(), []string{"/proc/self/exe", "allocate"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if b, err := os.ReadFile(filepath.Join(cgroup, "cgroup.procs")); err != nil || len(b) == 0 {
		t.Errorf("nobody was put into the cgroup: %q, %v", b, err)
	}
	put(7, 1, 9, 0)
	put(7, 5, 6)
	put(9, 0, 5) // later than the others
	if err := store.Seal(); err != nil {
		t.Fatal(err)
	}
	// Page 3 of segment 7 is a hole by now, and segment 8 has gone.
	for id, entries := range map[int][]pagemap.Entry{
		7:  {{Address: 0, Pages: 3, Flags: pagemap.Present}, {Address: 5 * memory.PageSize, Pages: 1, Flags: pagemap.Present}},
		9:  {{Address: 0, Pages: 1, Flags: pagemap.Present}},
		10: {{Address: 0, Pages: 1, Flags: pagemap.Present}},
	} {
		if err := (pagemap.Map{PagesID: 3, Entries: entries}).Write(filepath.Join(images, fmt.Sprintf("pagemap-shmem-%d.img", id))); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Complete(store, images); err != nil {
		t.Fatal(err)
	}
	if err := s.Serve(images); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(criutest.BuildWith(t, "segments", asCRIU), images, "7", "9", "10")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const name = "seals 1, /memfd:/dev/zero (deleted)\n"
	want := "7: taken 1: 1 9 0 0 0 6, 0 data, " + name + "9: taken 0: 0 0 0 0 0 0, -1 data, " + name + "10: taken 1: 8 0 0 0 0 0, 0 data, seals 0, /memfd:heap (deleted)\n"
	if got := string(out); !strings.HasPrefix(got, want) {
		t.Errorf("CRIU finds\n%swant\n%s", got, want)
	}
}

// An allocator that does not come to an end is killed with its caller's context.
func TestChargeEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- Charge(ctx, nil, t.TempDir(), []string{"sleep", "infinity"}) }()
	select {
	case err := <-ended:
		if err == nil || ctx.Err() == nil {
			t.Errorf("%v after %v", err, ctx.Err())
		}
	case <-time.After(20 * time.Second):
		t.Fatal("it still waits")
	}
}
