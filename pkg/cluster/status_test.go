package cluster

import "testing"

// Its start may have succeeded, and its node may never have heard of the stop.
func TestStopDuringAStartOnASilentNode(t *testing.T) {
	c := Container{State: ContainerStopped, Want: WantStopped, RunGen: 2, StopPending: 2}
	if got := c.Status(NodeOffline); got != ContainerUnknown || c.Transition() != "stopping" {
		t.Errorf("with a pending stop it is %s, and %q", got, c.Transition())
	}
	if c.StopPending = 0; c.Status(NodeOffline) != ContainerStopped {
		t.Errorf("after the stop it is %s", c.Status(NodeOffline))
	}
}
