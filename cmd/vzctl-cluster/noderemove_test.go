package main

import (
	"context"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (f *fake) RemoveNode(_ context.Context, r *vzpb.RemoveNodeRequest) (*vzpb.RemoveNodeResponse, error) {
	return ask[*vzpb.RemoveNodeResponse](f, "RemoveNode", r)
}

func TestNodeRemoveNamesWhatStays(t *testing.T) {
	for want, answer := range map[string]*vzpb.RemoveNodeResponse{
		"":                       {},
		"copies of 101, 102, in": {CopiesLeft: []string{"101", "102"}},
		"copies of containers that the masters cannot name,":      {CopiesUnknown: true},
		"copies of 101, containers that the masters cannot name,": {CopiesLeft: []string{"101"}, CopiesUnknown: true},
	} {
		r := newFake(t).says("RemoveNode", answer, nil).run(t, "node", "remove", "n1")
		if r.code != 0 || !strings.Contains(r.err, want) || want == "" && r.err != "" {
			t.Errorf("%v: %+v, want %q", answer, r, want)
		}
	}
}
