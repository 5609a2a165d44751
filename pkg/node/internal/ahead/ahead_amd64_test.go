package ahead

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fs"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/mm"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/seccomp"
	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func build(t *testing.T, name string) (program string) {
	criutest.Own(t)
	program = filepath.Join(t.TempDir(), name)
	if out, err := exec.Command("gcc", "-pthread", "-o", program, "testdata/"+name+".c").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	check(t, os.Chmod(filepath.Dir(filepath.Dir(program)), 0o755))
	return program
}

// family is a process of testdata/sleepers.c and its children.
type family struct {
	root  int
	names map[int]string
}

func (f family) pids() []int { return slices.Sorted(maps.Keys(f.names)) }

func startFamily(t *testing.T, program, prefix string, attr syscall.SysProcAttr) family {
	cmd := exec.Command(program, prefix)
	if attr.Setsid = true; attr.UidMappings != nil {
		cmd.Env = []string{"OWN_USERS=1"}
	}
	cmd.SysProcAttr, cmd.Dir = &attr, filepath.Dir(program)
	out, err := cmd.StdoutPipe()
	check(t, errors.Join(err, cmd.Start()))
	f := family{cmd.Process.Pid, map[int]string{}}
	t.Cleanup(func() {
		children, _ := proc.Read(f.root, fmt.Sprintf("task/%d/children", f.root))
		for _, pid := range numbers(children) {
			_ = unix.Kill(int(pid), unix.SIGKILL)
		}
		_, _ = cmd.Process.Kill(), cmd.Wait()
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		name, number, _ := strings.Cut(lines.Text(), " ")
		pid, err := strconv.Atoi(number)
		if err != nil {
			t.Fatalf("a sleeper has %s", name)
		}
		f.names[pid] = name
	}
	f.awaitRest(t)
	return f
}

func (f family) awaitRest(t *testing.T) {
	t.Helper()
	for end := time.Now().Add(time.Minute); len(Resting(f.pids())) < len(f.names); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("of %v only %v rest", f.names, Resting(f.pids()))
		}
	}
}

func (f family) worker(t *testing.T) (*criu.Worker, *rpc.CriuOpts, string) {
	dir, err := os.Open(t.TempDir())
	check(t, err)
	w, err := criu.Start(criu.Config{Path: criutest.Own(t), Dir: dir.Name()})
	check(t, err)
	t.Cleanup(func() { w.Kill(); dir.Close() })
	return w, &rpc.CriuOpts{ImagesDirFd: proto.Int32(int32(dir.Fd())), Pid: proto.Int32(int32(f.root)), LeaveRunning: proto.Bool(true),
		NetworkLock: rpc.CriuNetworkLockMethod_SKIP.Enum(), ManageCgroups: proto.Bool(true), ManageCgroupsMode: rpc.CriuCgMode_IGNORE.Enum()}, dir.Name()
}

func anyProcess(int) bool { return true }

func (f family) dumpAhead(t *testing.T) *Sleepers {
	w, opts, dir := f.worker(t)
	c, err := Start(t.Context(), w, opts, dir)
	check(t, err)
	s, err := Dump(t.Context(), c, f.pids(), anyProcess)
	t.Cleanup(s.Close)
	check(t, errors.Join(err, c.End()))
	return s
}

func entries[M proto.Message](t *testing.T, dir, kind string, id int, entry M) []M {
	t.Helper()
	img, err := criuimg.Open(filepath.Join(dir, fmt.Sprintf("%s-%d.img", kind, id)), entry)
	check(t, err)
	return img.Entries
}

// describe prints the images of a process, with all fields. Each dump has its own numbers for files and filters.
func describe(t *testing.T, dir string, pid int) []string {
	files := map[uint64]uint64{}
	number := func(id uint64) uint64 { files[id] = cmp.Or(files[id], uint64(len(files)+1)); return files[id] }
	memory, places := entries(t, dir, "mm", pid, &mm.MmEntry{})[0], entries(t, dir, "fs", pid, &fs.FsEntry{})[0]
	for _, id := range []*uint32{memory.ExeFileId, places.CwdId, places.RootId} {
		*id = uint32(number(uint64(*id)))
	}
	for _, v := range memory.GetVmas() {
		const ofFile = 1<<6 | 1<<7
		if v.GetStatus()&ofFile != 0 {
			*v.Shmid = number(v.GetShmid())
		}
	}
	all := []proto.Message{memory, places}
	for _, tid := range proc.Threads(pid) {
		core := entries(t, dir, "core", tid, &criu_core.CoreEntry{})[0]
		all = append(all, core)
		for next := core.GetThreadCore().SeccompFilter; next != nil; {
			filters, err := criuimg.Open(filepath.Join(dir, "seccomp.img"), &seccomp.SeccompEntry{})
			check(t, err)
			f := filters.Entries[0].GetSeccompFilters()[*next]
			all, *next, next = append(all, f), 0, f.Prev
		}
		core.ThreadCore.CgSet = nil // no restore of ours reads it
	}
	var lines []string
	for _, m := range all {
		lines = append(lines, strings.Split(prototext.MarshalOptions{Multiline: true, EmitUnknown: true}.Format(m), "\n")...)
	}
	return lines
}

// pages leaves out the one where the usual dump injects code.
func pages(t *testing.T, dir string, pid int) (all []string) {
	text, _ := proc.Read(pid, "maps")
	code := regexp.MustCompile(`(?m)^(\w+)-\w+ r-xp`).FindStringSubmatch(text)[1]
	m, err := pagemap.Read(filepath.Join(dir, fmt.Sprintf("pagemap-%d.img", pid)))
	check(t, err)
	for _, e := range m.Entries {
		for i := range e.Pages {
			if at := fmt.Sprintf("%x", e.Address+4096*i); at != code {
				all = append(all, fmt.Sprint("page ", at, " ", e.Flags))
			}
		}
	}
	return all
}

func TestImagesAreThoseOfTheUsualDump(t *testing.T) {
	program, ids := build(t, "sleepers"), []syscall.SysProcIDMap{{ContainerID: 0, HostID: 700000, Size: 1000}, {ContainerID: 1000, HostID: 600000, Size: 1000}}
	for name, attr := range map[string]syscall.SysProcAttr{
		"host":           {},
		"user namespace": {Cloneflags: unix.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true, Credential: &syscall.Credential{}},
	} {
		t.Run(name, func(t *testing.T) {
			f := startFamily(t, program, "same_", attr)
			s := f.dumpAhead(t)
			f.awaitRest(t)
			w, opts, usual := f.worker(t)
			check(t, w.Dump(t.Context(), opts, nil))
			for pid, name := range f.names {
				if s.all[pid] == nil {
					t.Errorf("%s was not dumped ahead", name)
					continue
				}
				got, want := append(describe(t, s.dir, pid), pages(t, s.dir, pid)...), append(describe(t, usual, pid), pages(t, usual, pid)...)
				if len(got) != len(want) {
					t.Errorf("%s has %d lines, want %d", name, len(got), len(want))
				}
				for i := range min(len(got), len(want)) {
					if got[i] != want[i] {
						t.Errorf("%s has in line %d\n%s, want\n%s", name, i, got[i], want[i])
						break
					}
				}
			}
			t.Log(len(f.names), "sleepers")
		})
	}
}

func TestRareSettingsAreLeftToTheFreeze(t *testing.T) {
	f := startFamily(t, build(t, "sleepers"), "left_", syscall.SysProcAttr{})
	for pid := range f.dumpAhead(t).all {
		t.Errorf("%s was dumped ahead", f.names[pid])
	}
	f.awaitRest(t)
	t.Log(slices.Sorted(maps.Values(f.names)))
}

// dumpUntil kills CRIU before its nth system call, if it comes so far. It returns the requests of ptrace until then.
func (f family) dumpUntil(t *testing.T, killer string, n int) (requests []uint32, killed bool) {
	w, opts, dir := f.worker(t)
	c, err := Start(t.Context(), w, opts, dir)
	check(t, err)
	cmd := exec.Command(killer, strconv.Itoa(w.Pid()), strconv.Itoa(n))
	out, err := cmd.StdoutPipe()
	check(t, errors.Join(err, cmd.Start()))
	_, err = out.Read(make([]byte, 1))
	check(t, err)
	s, _ := Dump(t.Context(), c, f.pids(), anyProcess)
	defer s.Close()
	_ = c.End()
	text, _ := io.ReadAll(out)
	if err = cmd.Wait(); err != nil && (cmd.ProcessState.ExitCode() != 1 || s.Len() != 1) {
		t.Fatalf("step %d: %v, with %d processes dumped", n, err, s.Len())
	}
	return numbers(string(text)), err == nil
}

// The stop ends epoll_wait, and nothing but the tracer's next steps can undo that.
func TestKilledCRIUHarmsNoProcess(t *testing.T) {
	reads := []uint32{
		unix.PTRACE_GETREGS, unix.PTRACE_GETFPREGS, unix.PTRACE_GETREGSET, unix.PTRACE_GETSIGMASK, unix.PTRACE_PEEKDATA, unix.PTRACE_PEEKUSR, unix.PTRACE_PEEKSIGINFO, unix.PTRACE_GET_THREAD_AREA,
		unix.PTRACE_GET_RSEQ_CONFIGURATION, unix.PTRACE_SECCOMP_GET_FILTER, unix.PTRACE_SECCOMP_GET_METADATA, unix.PTRACE_ARCH_PRCTL,
	}
	program, killer, exposed, step := build(t, "sleepers"), build(t, "killer"), 0, 0
	f := startFamily(t, program, "epoll", syscall.SysProcAttr{})
	for killed := true; killed; step++ {
		var requests []uint32
		requests, killed = f.dumpUntil(t, killer, step)
		if slices.Contains(requests, unix.PTRACE_INTERRUPT) && !slices.Contains(requests, unix.PTRACE_SETREGS) {
			exposed++
			f = startFamily(t, program, "epoll", syscall.SysProcAttr{})
			continue
		}
		f.awaitRest(t)
		if status, _ := proc.Read(f.pids()[0], "status"); proc.Field(status, "TracerPid") != "0" {
			t.Fatalf("after step %d it is traced", step)
		}
		changes := slices.DeleteFunc(requests, func(r uint32) bool { return slices.Contains(reads, r) })
		if want := []uint32{unix.PTRACE_SEIZE, unix.PTRACE_INTERRUPT, unix.PTRACE_SETREGS, unix.PTRACE_SETREGS, unix.PTRACE_DETACH}; !killed && !slices.Equal(changes, want) {
			t.Errorf("the requests that change something are %#x, want %#x", changes, want)
		}
	}
	if t.Logf("%d steps", step); exposed > 5 {
		t.Errorf("a kill at %d steps ends the call", exposed)
	}
}

// An error would end the dump ahead for all later processes.
func TestThreadWithoutAnImage(t *testing.T) {
	s := &Sleepers{dir: t.TempDir(), all: map[int]*sleeper{}}
	if err := s.add(&sleeper{threads: []thread{{tid: os.Getpid()}}}); err != nil || len(s.all) > 0 {
		t.Errorf("%d sleepers, %v", len(s.all), err)
	}
}
