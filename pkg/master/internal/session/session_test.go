package session

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestOlderAgentIsRefused(t *testing.T) {
	old, now := &agentStream{node: "x", boot: "b", starts: 1, cancel: func(error) {}}, &agentStream{node: "x", boot: "b", starts: 2, cancel: func(error) {}}
	l := newRegistry(time.Now(), time.Second)
	if err := l.join(now, time.Now(), time.Second); err != nil {
		t.Fatal(err)
	}
	wantCode(t, "an older start", l.join(old, time.Now(), time.Second), codes.FailedPrecondition)
	again := &agentStream{node: "x", boot: "b", starts: 2, cancel: func(error) {}}
	if err := l.join(again, time.Now(), time.Second); err != nil {
		t.Errorf("the same agent again: %v", err)
	}
	if l.put(now, &Report{}) {
		t.Error("the replaced session may still report")
	}
}

func TestBadReports(t *testing.T) {
	good := func() *vzpb.Report { return &vzpb.Report{Node: "n1", BootId: "b", InfoJson: []byte("{}")} }
	if _, err := decode(good(), time.Now()); err != nil {
		t.Fatal(err)
	}
	for name, edit := range map[string]func(*vzpb.Report){
		"no boot id": func(r *vzpb.Report) { r.BootId = "" },
		"info":       func(r *vzpb.Report) { r.InfoJson = []byte("{") },
		"ctid":       func(r *vzpb.Report) { r.Copies = []*vzpb.CopyReport{{Ctid: "../x"}} },
		"role":       func(r *vzpb.Report) { r.Migrations = []*vzpb.MigrationReport{{Id: "1", Role: "boss"}} },
		"stats": func(r *vzpb.Report) {
			r.Migrations = []*vzpb.MigrationReport{{Id: "1", Role: "source", StatsJson: []byte("x")}}
		},
		"too many": func(r *vzpb.Report) { r.Templates = make([]string, maxReported+1) },
	} {
		r := good()
		edit(r)
		if _, err := decode(r, time.Now()); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func wantCode(t *testing.T, what string, err error, want codes.Code) {
	t.Helper()
	if status.Code(err) != want {
		t.Errorf("%s: got %v, want %v", what, err, want)
	}
}
