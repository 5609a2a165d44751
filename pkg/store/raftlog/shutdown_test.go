package raftlog_test

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A heartbeat of a later term writes that term, and raft panics if the log is closed by then.
func TestStopWaitsForAHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		m := run(t, b.config(1))
		synctest.Wait()
		stream, err := b.net.listen(raftAddr(0))()
		if err != nil {
			t.Fatal(err)
		}
		leader := raft.NewNetworkTransport(stream, 1, time.Minute, io.Discard)
		defer leader.Close()
		heartbeat := func(term uint64) error {
			from := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id(0)), Addr: []byte(raftAddr(0))}
			return leader.AppendEntries(raft.ServerID(id(1)), raft.ServerAddress(raftAddr(1)),
				&raft.AppendEntriesRequest{RPCHeader: from, Term: term}, new(raft.AppendEntriesResponse))
		}
		if err := heartbeat(1); err != nil {
			t.Fatal(err)
		}

		const delay = 3 * time.Second
		var held atomic.Bool
		m.OnLeaderChange(func() { // the old leader is forgotten just before the term is written
			if held.CompareAndSwap(false, true) {
				time.Sleep(delay)
			}
		})
		go heartbeat(2)
		synctest.Wait()
		start := time.Now()
		if err := m.stop(); err != nil {
			t.Error(err)
		}
		if d := time.Since(start); d < delay {
			t.Errorf("stopped after %v, with a heartbeat under way", d)
		}
		time.Sleep(delay)
	})
}
