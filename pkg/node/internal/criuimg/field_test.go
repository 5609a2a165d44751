package criuimg

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
)

func TestFieldNumbers(t *testing.T) {
	core := &criu_core.CoreEntry{}
	for want, c := range map[string]struct {
		entry proto.Message
		field Field
	}{
		"/thread_info": {core, Processor}, "/thread_info/gpregs": {core, Registers}, "/tc/sigactions": {core, SignalActions},
		"/thread_core/cg_set": {core, ThreadCgroups}, "/ify": {&fdinfo.FileEntry{}, Inotify},
	} {
		got, in := "", c.entry.ProtoReflect().Descriptor()
		for _, n := range c.field {
			f := in.Fields().ByNumber(n)
			got, in = got+"/"+string(f.Name()), f.Message()
		}
		if got != want {
			t.Errorf("%v is %s, not %s", c.field, got, want)
		}
	}
}

func TestEditAndWithout(t *testing.T) {
	items := Field{6, 1} // of a list in a structpb.Value
	file := filepath.Join(t.TempDir(), "x.img")
	image := func(entries ...any) []byte {
		img := Image[*structpb.Value]{path: file, header: []byte("head")}
		for _, e := range entries {
			v, _ := structpb.NewValue(e)
			img.Entries = append(img.Entries, v)
		}
		if err := img.Save(); err != nil {
			t.Fatal(err)
		}
		raw, _ := os.ReadFile(file)
		return raw
	}
	long := strings.Repeat("x", 300)
	edited, emptied, raw := image([]any{"a", long}, "b"), image([]any{}, "b"), image([]any{"a", "b"}, "b")
	err := Edit(file, items, &structpb.Value{}, func(v *structpb.Value) bool {
		was := v.GetStringValue()
		v.Kind = &structpb.Value_StringValue{StringValue: long}
		return was == "b"
	})
	if got, _ := os.ReadFile(file); err != nil || !bytes.Equal(got, edited) {
		t.Errorf("edited: %q, %v", got, err)
	}
	if got, err := Without(raw, items); err != nil || !bytes.Equal(got, emptied) {
		t.Errorf("without: %q, %v", got, err)
	}
	for _, bad := range []string{"", string(raw[:len(raw)-1]), "head\x01\x00\x00\x00\x32", "head\x02\x00\x00\x00\x30\x01"} {
		if _, err := Without([]byte(bad), items); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}
