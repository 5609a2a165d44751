package raftlog

import "github.com/hashicorp/raft"

// Snapshot takes a snapshot now and drops the entries behind it.
func (l *Log) Snapshot() error { return l.raft.Snapshot().Error() }

// HangDisk has an operation on the disk hang until release is closed.
func (l *Log) HangDisk(release <-chan struct{}) {
	_ = l.dog.do("write", func() error { <-release; return nil })
}

// OnLeaderChange calls f in the goroutine that changes whom this member takes for the leader.
func (l *Log) OnLeaderChange(f func()) {
	l.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, ok := o.Data.(raft.LeaderObservation); ok {
			f()
		}
		return false
	}))
}
