//go:build failpoints

package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestWorldCreationStartsWithoutItsClient(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.do("pause n1")
		if exit, out := w.within(time.Second, "create a --ostemplate t --on n1 --start --op-key A"); exit != 7 || !strings.Contains(out, "job wait A") {
			t.Errorf("exit code %d: %s", exit, out)
		}
		if status, answer := w.rest("POST /v1/containers", "B", map[string]any{"name": "b", "on": "n1", "start": true, "spec": map[string]any{"template": "t"}}); status != 200 {
			t.Error(answer)
		}
		w.do("resume n1")
		w.want(0, "job wait A", "runs on n1")
		w.want(0, "job wait B.start", "runs on n1")
		w.want(0, "stop a --op-key C.start")
		w.want(8, "create a --ostemplate t --on n1 --start --op-key A")
		w.want(4, "create c --ostemplate t --start --op-key C", "another request")
		w.are("a:stopped@n1 b:running@n1 c:@")
	})
}

func TestWorldJobWaitAwaitsAllOfACreation(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		conn, err := w.Dial(w.Masters()[0], identitytest.Client())
		w.must(err)
		defer conn.Close()
		w.do("pause n1; pause n2; pause n3")
		req := &vzpb.CreateContainerRequest{OpKey: "OLD", Name: "a", Count: 3, SpecJson: []byte(`{"template":"t"}`), Start: true}
		if _, err = vzpb.NewClusterClient(conn).CreateContainers(context.Background(), req); err == nil {
			t.Fatal("CreateContainers has ignored start")
		}
		req.Start = false
		_, err = vzpb.NewClusterClient(conn).CreateContainers(context.Background(), req)
		w.must(err)
		w.want(0, "create b --count 3 --ostemplate t --start --detach --op-key NEW")
		w.do("resume " + w.record("a-1").Node + "; resume " + w.record("a-2").Node)
		w.want(7, "job wait OLD --wait 1s")
		w.want(7, "job wait NEW --wait 1s")
		w.do("resume " + w.record("a-3").Node)
		w.want(0, "job wait OLD")
		w.want(0, "job wait NEW")
		for c := range w.Records().Containers().All() {
			if want := map[byte]string{'a': "stopped", 'b': "running"}[c.Name[0]]; string(c.State) != want {
				t.Errorf("%s is %s", c.Name, c.State)
			}
		}
	})
}
