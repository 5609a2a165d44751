package criu

import (
	"context"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
)

// CRIU has answered and ended, and all the time for its last words went by before anybody came to read them.
func TestAnswerThatWaited(t *testing.T) {
	fds, err := unix.Socketpair(unix.AF_LOCAL, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "ours"), os.NewFile(uintptr(fds[1]), "theirs")
	defer theirs.Close()
	conn, err := net.FileConn(ours)
	ours.Close()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	answer, err := proto.Marshal(&rpc.CriuResp{Type: rpc.CriuReqType_VERSION.Enum(), Success: proto.Bool(true)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := theirs.Write(answer); err != nil {
		t.Fatal(err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(-time.Second)); err != nil {
		t.Fatal(err)
	}
	w := &Worker{conn: conn.(*net.UnixConn)}
	if r, err := w.converse(context.Background(), nil); err != nil || !r.GetSuccess() {
		t.Errorf("got %v, %v", r, err)
	}
}

// Whether CRIU ends before or after it is told of a restore, the error is the same.
func TestEndedBeforeARestore(t *testing.T) {
	w, _ := startStandIn(t)
	if err := unix.Kill(w.Pid(), unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	<-w.ended
	if err := w.PrepareRestore(script("ok")); err == nil || !strings.Contains(err.Error(), "does not get ready: it has ended") {
		t.Errorf("got %v", err)
	}
}
