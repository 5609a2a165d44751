package network

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestCheckFilterLeavesTheHostAlone(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	if err := CheckFilter(); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("tc", "filter", "show", "dev", "lo", "ingress").CombinedOutput(); err != nil || strings.Contains(string(out), "vzcluster") {
		t.Errorf("the host's loopback device: %s, %v", out, err)
	}
}
