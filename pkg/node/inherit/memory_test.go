package inherit

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
)

// asCRIU restores the process PID, whose parent is the init of a new pid namespace, as CRIU does: it waits for the images, forks, reserves SIZE bytes, and maps
// the mappings one after the other. Of each it prints the first byte of every STEP-th page.
const asCRIU = `
#define _GNU_SOURCE
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "vz/inherit.h"

static int restore(pid_t pid, unsigned long flags)
{
	uint64_t args[11] = {flags, 0, 0, 0, SIGCHLD, 0, 0, 0, (uintptr_t)&pid, 1, 0};
	int ret;

	vz_inherit_before_fork(pid);
	ret = syscall(SYS_clone3, args, sizeof(args));
	vz_inherit_after_fork(pid, ret);
	return ret;
}

int main(int argc, char **argv)
{
	int status;
	char *at;

	vz_inherit_await(getenv("TABLE"));
	if (restore(1, CLONE_NEWPID) != 0) {
		wait(&status);
		return WEXITSTATUS(status);
	}
	if (fork() == 0) /* a helper: it must not keep anything */
		exit(0);
	wait(&status);
	if (restore(atoi(argv[1]), 0) != 0) {
		wait(&status);
		exit(WEXITSTATUS(status));
	}
	at = vz_inherit_reserve(atol(argv[2]));
	for (int i = 4; i < argc; i++) {
		size_t size = atol(argv[i]);

		if (vz_inherit_mmap(at, size, PROT_READ | PROT_WRITE, MAP_FIXED | MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) != at)
			return 1;
		printf("%zu:", size);
		for (size_t page = 0; page < size / 4096; page += atoi(argv[3]))
			printf(" %d", at[page * 4096]++);
		printf("\n");
		at += size;
	}
	return 0;
}
`

// image writes one of CRIU's images, with records of numbers by their fields.
func image(t testing.TB, path string, magic uint32, records ...[]byte) {
	t.Helper()
	b, err := binary.Append(nil, binary.LittleEndian, []uint32{0x54564319, magic})
	for _, r := range records {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(r))), r...)
	}
	if err = errors.Join(err, os.WriteFile(path, b, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func message(fields ...uint64) (b []byte) {
	for i := 0; i < len(fields); i += 2 {
		b = protowire.AppendVarint(protowire.AppendTag(b, protowire.Number(fields[i]), protowire.VarintType), fields[i+1])
	}
	return b
}

// zombie has ended, and its parent has not been told yet: it has no memory any more.
const zombie = 3000

// area is a private anonymous mapping of a process.
type area struct{ start, end uint64 }

func writeImages(t testing.TB, dir string, pid uint64, areas []area, pages ...pagemap.Entry) {
	t.Helper()
	image(t, filepath.Join(dir, "pstree.img"), 0x50273030, message(1, 1, 2, 0), message(1, pid, 2, 1), message(1, zombie, 2, 1))
	image(t, filepath.Join(dir, "mm-1.img"), 0x57492820, nil)
	var mm []byte
	for _, a := range areas {
		mm = protowire.AppendBytes(protowire.AppendTag(mm, 14, protowire.BytesType), message(1, a.start, 2, a.end, 6, 0x22, 7, 1<<9|1))
	}
	image(t, filepath.Join(dir, fmt.Sprintf("mm-%d.img", pid)), 0x57492820, mm)
	if err := (pagemap.Map{PagesID: 1, Entries: pages}).Write(filepath.Join(dir, fmt.Sprintf("pagemap-%d.img", pid))); err != nil {
		t.Fatal(err)
	}
}

// start starts a CRIU that will restore such a process.
func start(t testing.TB, m *Memory, images string, pid uint64, step int, areas []area) (out func() string) {
	t.Helper()
	size := uint64(0)
	args := []string{fmt.Sprint(pid), "", fmt.Sprint(step)}
	for _, a := range areas {
		size += a.end - a.start
		args = append(args, fmt.Sprint(a.end-a.start))
	}
	args[1] = fmt.Sprint(size)
	cmd := exec.Command(criutest.BuildWith(t, "inherit", asCRIU), args...)
	cmd.Env = append(os.Environ(), "TABLE="+m.f.Name())
	var said strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.Dir = &said, &said, images
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if err := m.Fill(cmd.Process.Pid); err != nil {
		t.Fatal(err)
	}
	return func() string {
		if err := cmd.Wait(); err != nil {
			t.Fatalf("%v: %s", err, &said)
		}
		return said.String()
	}
}

func put(t testing.TB, s *pagestore.Store, id, first uint64, content byte, pages int) {
	t.Helper()
	r := memory.Run{Space: memory.Space{ID: id}, First: first, Pages: uint64(pages), Content: make([]byte, pages*memory.PageSize)}
	for i := range pages {
		r.Content[i*memory.PageSize] = content
		r.Content[i*memory.PageSize+1], r.Content[i*memory.PageSize+2] = byte(i), byte(i>>8)
	}
	if err := s.Put(r); err != nil {
		t.Fatal(err)
	}
}

func newStore(t testing.TB, size uint64) *pagestore.Store {
	t.Helper()
	s, err := pagestore.Create(filepath.Join(t.TempDir(), "store"), size)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Remove() })
	return s
}

// A CRIU that never gets as far as to make room keeps nobody waiting for longer than was allowed.
func TestCRIUWithoutRoom(t *testing.T) {
	store := newStore(t, 64*blockSize)
	for i := range uint64(5) {
		put(t, store, 7, i*pagestore.BlockPages, byte(1+i), pagestore.BlockPages)
	}
	m, err := New(store, filepath.Join(t.TempDir(), "file"), 1<<40, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	criu := exec.Command("sleep", "1000")
	if err := criu.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = criu.Process.Kill(); _ = criu.Wait() }()
	if err := m.Fill(criu.Process.Pid); err != nil {
		t.Fatal(err)
	}
	limit, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	m.Await(limit)
	if err := m.Complete(t.TempDir()); err != nil || len(m.blocks) > 0 || m.table.Mappings > 0 {
		t.Errorf("%v: %d blocks, %d mappings", err, len(m.blocks), m.table.Mappings)
	}
}

// When the time for it is up nothing new is filled, and what is filled already is kept as it has to be.
func TestTheRestStaysOut(t *testing.T) {
	store, images := newStore(t, 64*blockSize), t.TempDir()
	m, err := New(store, filepath.Join(t.TempDir(), "file"), 1<<40, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	for i := range uint64(5) {
		put(t, store, 7, i*pagestore.BlockPages, byte(1+i), pagestore.BlockPages)
	}
	out := start(t, m, images, 2025, 1, nil)
	m.Await(t.Context())
	over, cancel := context.WithCancel(t.Context())
	cancel()
	m.Await(over)
	for i := range uint64(5) {
		put(t, store, 8, i*pagestore.BlockPages, byte(9+i), pagestore.BlockPages)
	}
	put(t, store, 7, 0, 100, 1)
	m.now <- struct{}{}
	for seen := m.idle.Load(); m.idle.Load() < seen+2; {
		time.Sleep(time.Millisecond)
	}
	if err := m.endFollow(); err != nil {
		t.Fatal(err)
	}
	var page [1]byte
	if len(m.blocks) != 5 {
		t.Errorf("%d blocks are filled, want 5", len(m.blocks))
	} else if _, err := m.criu.ReadAt(page[:], int64(m.blocks[0].at)); err != nil || page[0] != 100 {
		t.Errorf("what has changed is %d, %v", page[0], err)
	}
	m.release()
	out()
}

// Processes begin with what was in their memory when they were frozen, whatever it was when it was filled, and with nothing of what the others have.
func TestProcessesInherit(t *testing.T) {
	const base, per, pid = 0x7f0000000000 / memory.PageSize, pagestore.BlockPages, 2024
	store, images := newStore(t, 64*blockSize), t.TempDir()
	for i := range uint64(6) {
		put(t, store, pid, base+i*per, byte(10+i), per)
	}
	put(t, store, pid, base+7*per, 99, 100) // a part of a block
	for i := range uint64(4) {
		put(t, store, zombie, base+i*per, byte(50+i), per)
	}
	m, err := New(store, filepath.Join(t.TempDir(), "file"), 1<<40, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	addr := func(block, pages uint64) uint64 { return (base + block*per + pages) * memory.PageSize }
	// The second one is a part of a block, the third one is longer than what is known.
	areas := []area{{addr(0, 0), addr(1, 100)}, {addr(1, 100), addr(1, 200)}, {addr(2, 0), addr(9, 0)}}
	out := start(t, m, images, pid, 128, areas)
	m.Await(t.Context())
	put(t, store, pid, base, 77, 1)
	put(t, store, pid, base+3*per, 88, 200)
	put(t, store, pid, base+6*per, 16, per) // too late to be filled for sure
	if err := store.Seal(); err != nil {
		t.Fatal(err)
	}
	// The last pages of a block have gone, and the first ones of another.
	writeImages(t, images, pid, areas, pagemap.Entry{Address: addr(0, 0), Pages: 4*per + 300}, pagemap.Entry{Address: addr(5, 200), Pages: 4 * per})
	if err := m.Complete(images); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf("%d: 77 10 10 10 11\n%d: 11\n%d: 12 12 12 12 88 88 13 13 14 14 14 0 0 0 15 15%s\n",
		areas[0].end-areas[0].start, areas[1].end-areas[1].start, areas[2].end-areas[2].start, strings.Repeat(" 0", 12))
	if got := out(); got != want {
		t.Errorf("the process began with\n%swant\n%s", got, want)
	}
	taken, err := Read(m.f)
	if err != nil {
		t.Fatal(err)
	}
	spans := []Span{{addr(0, 0), addr(1, 100)}, {addr(1, 100), addr(1, 200)}, {addr(2, 0), addr(6, 0)}}
	if got := slices.Collect(taken.Spans(pid)); !slices.Equal(got, spans) {
		t.Errorf("it has %x, want %x", got, spans)
	}
}
