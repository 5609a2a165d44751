package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/fswatch"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// What the sender is told on its standard input, a word a line; each is answered with a line of JSON.
const (
	doRound = "round" // as the last round under the freeze: until the target has it
	doSync  = "sync"  // until that is on its disk
)

// answer is what one end says.
type answer struct {
	Files, Bytes, Wire uint64
	Took               time.Duration
	CPU                time.Duration // that this process has used since it began
	Peak               uint64        // most memory that it ever had, in bytes
}

// serve takes a tree until standard input ends. What is in the archive template need not be sent; "" is none.
func serve(ctx context.Context, root, addr, template string) error {
	id, err := self()
	if err != nil {
		return err
	}
	lis, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	taker := &rootcopy.Server{Root: root, Limits: rootsync.Limits{Bytes: 1 << 40, Inodes: 1 << 30}}
	if template != "" {
		taker.Basis = func(ctx context.Context) *basis.Library {
			l := basis.New()
			f, err := os.Open(template)
			if err == nil {
				err = l.AddTar(ctx, f)
			}
			if err != nil {
				fmt.Fprintln(os.Stderr, "the template is not used:", err)
			}
			return l
		}
	}
	srv := rpc.NewServer(id.Server(identity.Node), rootcopy.ServerOptions()...)
	vzpb.RegisterNodeServer(srv, taker)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		for words := bufio.NewScanner(os.Stdin); words.Scan(); { // each asks how it is
			if say(answer{}) != nil {
				break
			}
		}
		stop()
	}()
	if err := say(answer{}); err != nil {
		return err
	}
	return errors.Join(rpc.Serve(ctx, srv, lis), taker.Close(), say(answer{}))
}

// send copies root as it is told.
func send(ctx context.Context, root, addr string) error {
	id, err := self()
	if err != nil {
		return err
	}
	var c *rootcopy.Client
	defer func() {
		if c != nil {
			_ = c.Close()
		}
	}()
	for words := bufio.NewScanner(os.Stdin); words.Scan(); {
		start := time.Now()
		if c == nil {
			t, err := fswatch.Start(root, processes)
			if err != nil {
				return err
			}
			c, err = rootcopy.Open(ctx, rootcopy.Config{Root: root, Tracker: t, Dial: func(opts ...grpc.DialOption) (*grpc.ClientConn, error) {
				return rpc.Dial(addr, id.Client(identity.ServerName(identity.Node, target)), opts...)
			}})
			if err != nil {
				return err
			}
		}
		var sent rootcopy.Sent
		switch word := words.Text(); word {
		case doRound:
			sent, err = c.Round(ctx, true)
		case doSync:
			err = c.Sync(ctx)
		default:
			err = fmt.Errorf("%q: want %s or %s", word, doRound, doSync)
		}
		if err != nil {
			return err
		}
		if err := say(answer{Files: sent.Files, Bytes: sent.Bytes, Wire: sent.Wire, Took: time.Since(start)}); err != nil {
			return err
		}
	}
	return nil
}

// processes are all of this host: the tracker looks at them as it does at a container's.
func processes() ([]int, error) {
	all, err := filepath.Glob("/proc/[0-9]*")
	var pids []int
	for _, p := range all {
		if pid, err := strconv.Atoi(filepath.Base(p)); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, err
}

func say(a answer) error {
	var use syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &use); err != nil {
		return err
	}
	a.CPU = time.Duration(use.Utime.Nano() + use.Stime.Nano())
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(status)) {
		if v, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			if _, err := fmt.Sscan(v, &a.Peak); err != nil {
				return err
			}
			a.Peak <<= 10
		}
	}
	return json.NewEncoder(os.Stdout).Encode(a)
}
