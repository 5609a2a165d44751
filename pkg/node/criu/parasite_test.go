package criu

import (
	"bufio"
	"errors"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// victimSource answers each byte with what a parasite could have spoilt. It has more memory than the page server's socket holds.
const victimSource = `
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

int main(void) {
	char *memory = mmap(0, 32 << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), byte;
	stack_t stack = {memory + 4096, 0, 1 << 20};
	sigset_t blocked;

	memset(memory, 1, 32 << 20);
	mprotect(memory, 4096, PROT_NONE);
	sigaltstack(&stack, 0);
	for (;;) {
		register double kept asm("xmm0") = 1.5;
		long n = 0, open = 0;

		asm volatile("syscall" : "+a"(n), "+x"(kept) : "D"(0), "S"(&byte), "d"(1) : "rcx", "r11", "memory");
		double got = kept;
		if (n != 1)
			return 0;
		for (int fd = 0; fd < 64; fd++)
			open += fcntl(fd, F_GETFD) >= 0;
		sigprocmask(SIG_BLOCK, 0, &blocked);
		sigaltstack(0, &stack);
		access(memory, F_OK);
		dprintf(1, "register %g, %ld descriptors, blocked %d, stack %zu, guard: %m\n", got, open, sigismember(&blocked, SIGTERM), stack.ss_size);
	}
}`

// startVictim returns its pid, and a check that it answers as at first.
func startVictim(t *testing.T) (pid int, unharmed func()) {
	criutest.Own(t)
	program := filepath.Join(t.TempDir(), "victim")
	gcc := exec.Command("gcc", "-xc", "-o", program, "-")
	gcc.Stdin = strings.NewReader(victimSource)
	if out, err := gcc.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cmd := exec.Command(program)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	ask := func() string {
		_ = out.(*os.File).SetReadDeadline(time.Now().Add(time.Minute))
		fmt.Fprintln(in) // the answer tells
		answer, err := bufio.NewReader(out).ReadString('\n')
		if err != nil {
			t.Fatalf("the process does not answer: %v", err)
		}
		return answer
	}
	before := ask()
	return cmd.Process.Pid, func() {
		if now := ask(); now != before {
			t.Errorf("the process had\n%sand now has\n%s", before, now)
		}
	}
}

type takeFunc func(PageRun, *PageContent) error

func (f takeFunc) Take(r PageRun, c *PageContent) error { return f(r, c) }

func (takeFunc) Hidden(bool, uint64) iter.Seq2[uint64, uint64] {
	return func(func(uint64, uint64) bool) {}
}

func dumpVictim(t *testing.T, pid int, take func(*Worker, PageRun, *PageContent) error) error {
	dir, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	w, err := Start(Config{Path: criutest.Own(t), Dir: dir.Name(), Pages: true})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Kill()
	opts := &rpc.CriuOpts{ImagesDirFd: proto.Int32(int32(dir.Fd())), Pid: proto.Int32(int32(pid)), LeaveRunning: proto.Bool(true),
		NetworkLock: rpc.CriuNetworkLockMethod_SKIP.Enum(), ManageCgroups: proto.Bool(true), ManageCgroupsMode: rpc.CriuCgMode_IGNORE.Enum()}
	return w.DumpPages(t.Context(), opts, nil, dir.Name(), takeFunc(func(r PageRun, c *PageContent) error { return take(w, r, c) }))
}

func TestParasiteLeavesNoTrace(t *testing.T) {
	pid, unharmed := startVictim(t)
	before, _ := proc.Read(pid, "maps")
	if err := dumpVictim(t, pid, func(*Worker, PageRun, *PageContent) error { return nil }); err != nil {
		t.Fatal(err)
	}
	unharmed()
	if now, err := proc.Read(pid, "maps"); err != nil || now != before {
		t.Errorf("the mappings were\n%sand now are\n%s%v", before, now, err)
	}
}

func TestParasiteHealsItsProcessWhenCRIUIsKilled(t *testing.T) {
	pid, unharmed := startVictim(t)
	var maps string
	err := dumpVictim(t, pid, func(w *Worker, _ PageRun, _ *PageContent) error {
		if maps != "" {
			return nil
		}
		maps, _ = proc.Read(pid, "maps")
		return syscall.Kill(w.Pid(), syscall.SIGKILL)
	})
	if err == nil || !strings.Contains(maps, "CRIUMFD") {
		t.Fatalf("CRIU was not killed with its parasite at work: %v\n%s", err, maps)
	}
	unharmed()
}

// CRIU injects calls into the first page of code after it has sent that page. The test does so in its place, while the page is in the socket.
func TestInjectedCodeIsNotDumped(t *testing.T) {
	pid, _ := startVictim(t)
	maps, err1 := proc.Maps(pid)
	memory, err2 := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	defer memory.Close()
	var code uint64
	for m := range maps {
		if code == 0 && m.Permissions == "r-xp" {
			code = m.Start
		}
	}
	const injected = "injected"
	var dumped []byte
	err := dumpVictim(t, pid, func(_ *Worker, r PageRun, c *PageContent) error {
		if r.First != code/pageSize {
			return nil
		}
		dumped = make([]byte, len(injected))
		arrived := c.Read(dumped[:1])
		_, err := memory.WriteAt([]byte(injected), int64(code)+1)
		return errors.Join(arrived, err, c.Read(dumped))
	})
	if err != nil || dumped == nil || string(dumped) == injected {
		t.Errorf("the dumped code is %q: %v", dumped, err)
	}
}
