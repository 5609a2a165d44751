package task

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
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
