package cluster

import "testing"

func TestTransition(t *testing.T) {
	for _, tt := range []struct {
		c    Container
		want string
	}{
		{Container{State: ContainerCreating, Want: WantStopped}, "being created"},
		{Container{State: ContainerStopped, Want: WantStopped}, ""},
		{Container{State: ContainerStopped, Want: WantRunning, RunGen: 2, Failed: 1}, "starting"},
		{Container{State: ContainerStopped, Want: WantRunning, RunGen: 2, Failed: 2}, ""},
		{Container{State: ContainerRunning, Want: WantRunning, RunGen: 1}, ""},
		{Container{State: ContainerRunning, Want: WantStopped, RunGen: 2}, "stopping"},
		{Container{State: ContainerRunning, Want: WantStopped, RunGen: 2, Failed: 2}, ""},
	} {
		if got := tt.c.Transition(); got != tt.want {
			t.Errorf("%s, wanted %s, order %d, failed %d: %q, want %q", tt.c.State, tt.c.Want, tt.c.RunGen, tt.c.Failed, got, tt.want)
		}
	}
}
