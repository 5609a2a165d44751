package task

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
)

func TestSavedMemoryNeedsTheCPUIDOfItsHost(t *testing.T) {
	host := func(leaf7 uint32) cluster.Features {
		return cluster.Features{CRIU: "4.2", CRIUVersion: 40200, CPUID: map[string]uint32{"7.0.ebx": leaf7}}
	}
	resume := func(saved *cluster.Features, now cluster.Features) error {
		r := Runner{info: func(context.Context) (cluster.NodeInfo, error) { return cluster.NodeInfo{Features: now}, nil }}
		return r.canResume(t.Context(), cluster.Container{}, backup.Manifest{Host: saved})
	}
	const bmi2 = 1 << 8
	if err := resume(savedHost(host(bmi2), cluster.Format6), host(0)); err == nil || !strings.Contains(err.Error(), "has: bmi2") {
		t.Errorf("on a lesser CPU: %v", err)
	}
	if err := resume(savedHost(host(0), cluster.Format6), host(bmi2)); err != nil {
		t.Errorf("on a better CPU: %v", err)
	}
	beside := savedHost(host(bmi2), cluster.Format5)
	if text, _ := json.Marshal(beside); strings.Contains(string(text), "cpuid") || resume(beside, host(bmi2)) != nil {
		t.Errorf("saved beside an older agent: %s", text)
	}
}

func TestSavedMemoryNeedsItsLimits(t *testing.T) {
	host := cluster.Features{CRIU: "4.2", CRIUVersion: 40200}
	r := Runner{info: func(context.Context) (cluster.NodeInfo, error) { return cluster.NodeInfo{Features: host}, nil }}
	spec := func(ram, swap uint64, unlimited bool) cluster.Spec {
		return cluster.Spec{Resources: cluster.Resources{MemoryBytes: ram << 20}, SwapBytes: swap << 20, Unlimited: cluster.Unlimited{Memory: unlimited}}
	}
	for _, tc := range []struct {
		then, now cluster.Spec
		refused   string
	}{
		{spec(512, 256, false), spec(512, 256, false), ""},
		{spec(512, 256, false), spec(768, 0, false), ""},
		{spec(512, 256, false), spec(256, 0, true), ""},
		{spec(512, 0, false), spec(256, 256, false), "--ram 512M"},
		{spec(512, 256, false), spec(512, 0, false), "--swap 256M"},
		{spec(512, 0, true), spec(512, 0, false), "--ram unlimited"},
	} {
		err := r.canResume(t.Context(), cluster.Container{Spec: tc.now}, backup.Manifest{Host: &host, Spec: tc.then})
		if (err == nil) != (tc.refused == "") || err != nil && !strings.Contains(err.Error(), tc.refused) {
			t.Errorf("%v, want %q", err, tc.refused)
		}
	}
}

func TestFailedResumeOffersToResumeAgain(t *testing.T) {
	cfg := hostconfig.Config{DataDir: t.TempDir(), RunDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	store, err := copies.Open(cfg)
	r, c := New(cfg, store, nil, nil, nil, nil), cluster.Container{CTID: "101", Suspended: cluster.Snapshot{ID: 1}}
	dir := r.LocalSnapshots(c.CTID)
	if err := errors.Join(err, os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, cluster.MemoryFile(1)), []byte("damaged"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.BootOrResume(t.Context(), c); strings.Contains(err.Error(), "'resume 101'") {
		t.Errorf("with damaged memory: %v", err)
	}
	if err := errors.Join(os.RemoveAll(r.scratchBase()), os.WriteFile(r.scratchBase(), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.BootOrResume(t.Context(), c); !strings.Contains(err.Error(), "'resume 101'") {
		t.Errorf("without scratch space: %v", err)
	}
}

func TestSavedMemoryNeedsItsNesting(t *testing.T) {
	host := cluster.Features{CRIU: "4.2", CRIUVersion: 40200}
	r := Runner{info: func(context.Context) (cluster.NodeInfo, error) { return cluster.NodeInfo{Features: host}, nil }}
	resume := func(then, now bool) error {
		return r.canResume(t.Context(), cluster.Container{Spec: cluster.Spec{Nesting: now}}, backup.Manifest{Host: &host, Spec: cluster.Spec{Nesting: then}})
	}
	if err := resume(true, false); err == nil || !strings.Contains(err.Error(), "--nesting yes") {
		t.Errorf("turned off: %v", err)
	}
	if err := errors.Join(resume(true, true), resume(false, true)); err != nil {
		t.Error(err)
	}
}
