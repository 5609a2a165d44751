package criu

import (
	"context"
	"testing"
)

// A program that lists the feature, but does not say that it holds, may have been replaced meanwhile: its silence must not be taken for a hold.
func TestNobodyIsHeldWithoutAWord(t *testing.T) {
	w, err := start(Config{Path: "/proc/self/exe", Hold: true}, []string{FeatureHold})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Kill)
	asked := false
	err = w.Restore(t.Context(), script(""), Hooks{PreRestore: func(ctx context.Context, _ int) error {
		asked = true
		if w.word == nil {
			t.Error("nothing was tried")
		}
		if w.Holds() || w.AwaitFinished(ctx) == nil {
			t.Error("tasks would run as soon as they are restored")
		}
		return nil
	}})
	if err != nil || !asked {
		t.Error(err)
	}
}
