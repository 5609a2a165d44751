package migrate

import (
	"bytes"
	"context"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

type deaf struct {
	grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply]
}

func (deaf) Send(*vzpb.TransferReply) error { return nil }

// Whatever frames a source sends, the target returns, and nothing is written beside what is meant for them. The input is frames, each behind its length in two bytes.
func FuzzFrames(f *testing.F) {
	good := func(frames ...*vzpb.TransferFrame) (out []byte) {
		for _, fr := range frames {
			raw, err := proto.Marshal(fr)
			if err != nil {
				f.Fatal(err)
			}
			out = append(binary.LittleEndian.AppendUint16(out, uint16(len(raw))), raw...)
		}
		return out
	}
	round := &vzpb.TransferFrame{Part: &vzpb.TransferFrame_Round{Round: &vzpb.TransferRound{Number: 1}}}
	batch := &vzpb.TransferFrame{Part: &vzpb.TransferFrame_Batch{Batch: &vzpb.TreeBatch{Seq: 1}}}
	end := &vzpb.TransferFrame{Part: &vzpb.TransferFrame_RoundEnd{RoundEnd: &vzpb.TransferRoundEnd{Last: 1}}}
	file := &vzpb.TransferFrame{Part: &vzpb.TransferFrame_File{File: &vzpb.TransferFile{Set: SetImages, Name: "core-1.img"}}}
	data := &vzpb.TransferFrame{Part: &vzpb.TransferFrame_Data{Data: &vzpb.TransferData{Data: []byte("x"), End: true}}}
	m, _, _ := goodManifest()
	body, _, _ := m.Encode()
	manifest := &vzpb.TransferFrame{Part: &vzpb.TransferFrame_Manifest{Manifest: &vzpb.TransferManifest{Body: body}}}
	f.Add(good(round, batch, end, file, data, manifest))
	f.Add(good(file, data, manifest))
	f.Add(good(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_Files{Files: &vzpb.TransferFiles{Files: []*vzpb.TransferWholeFile{{File: file.GetFile(), Content: []byte("x")}, {}}}}}))
	f.Add(good(round, round))
	f.Add(good(end, data, batch))
	var pages memory.Builder
	var sum memory.Sum
	pages.Add(memory.Space{ID: 1}, 0, bytes.Repeat([]byte("x"), memory.PageSize))
	mem := &vzpb.TransferFrame{Part: &vzpb.TransferFrame_Memory{Memory: pages.Take(1)}}
	sum.Add(mem.GetMemory())
	memEnd := &vzpb.TransferFrame{Part: &vzpb.TransferFrame_MemoryEnd{MemoryEnd: sum.End(1)}}
	f.Add(good(mem, memEnd, file, data, manifest))
	f.Add(good(memEnd))
	f.Add(good(mem, mem, memEnd))

	base := f.TempDir()
	f.Fuzz(func(t *testing.T, raw []byte) {
		dir := filepath.Join(base, "run")
		for _, d := range []string{"root", "images", "console", "memory"} {
			must(t, os.MkdirAll(filepath.Join(dir, d), 0o700))
		}
		defer os.RemoveAll(dir)
		tree, err := rootsync.NewReceiver(filepath.Join(dir, "root"), rootsync.Limits{Bytes: 1 << 20, Inodes: 100})
		must(t, err)
		defer tree.Close()
		files, err := newFileReceiver(filepath.Join(dir, "images"), filepath.Join(dir, "console"), 1<<20)
		must(t, err)
		defer files.close()
		target := &Target{taker: &rootcopy.Taker{}, round: make(chan struct{}, 1), staged: make(chan *staging, 1), cfg: TargetConfig{Node: "n2"}}
		target.init(Attempt{ID: "7", Epoch: 4, Container: cluster.Container{CTID: "101", Node: "n1"}}, nil)
		store := filepath.Join(dir, "memory", "pages")
		_, err = target.memory.open(store, 1<<20, nil)
		must(t, err)
		defer func() { must(t, target.memory.remove(store)) }()
		// The end of a round waits for batches of other streams, for as long as the stream lives.
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
		defer cancel()
		r := &receiving{t: target, ctx: ctx, waiting: ctx, stream: deaf{}, tree: rootcopy.Trees{{Receiver: tree}}, files: files}
		for len(raw) >= 2 && !r.complete {
			n := min(int(binary.LittleEndian.Uint16(raw)), len(raw)-2)
			frame := &vzpb.TransferFrame{}
			if proto.Unmarshal(raw[2:2+n], frame) != nil || r.frame(frame) != nil {
				break
			}
			raw = raw[2+n:]
		}
		_ = r.memory.Wait() // a round may be refused
		if left, _ := os.ReadDir(dir); len(left) != 4 {
			t.Fatalf("written beside the directories: %v", left)
		}
	})
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestMemoryBeforeItsStoreIsRefused(t *testing.T) {
	var pages memory.Builder
	pages.Add(memory.Space{ID: 1}, 0, bytes.Repeat([]byte("x"), memory.PageSize))
	if new(comingMemory).take(pages.Take(1)) == nil {
		t.Error("it was taken")
	}
}
