package cluster

// Records keep what a node said last. This file decides what of that may be told as the present state.

// ContainerUnknown is a result of [Container.Status], and is never stored.
const ContainerUnknown ContainerState = "unknown"

// CopyUnknown is the state of each copy that a silent node has reported last.
const CopyUnknown CopyState = "unknown"

// Reporting tells whether a node's last report counts as the present.
func (s NodeState) Reporting() bool { return s == NodeOnline }

// StartFailed tells whether the container should run and its node could not start it, or it has ended and its [RestartPolicy] applies.
// Reason says why.
func (c Container) StartFailed() bool {
	return c.State == ContainerStopped && c.Want == WantRunning && c.Failed != 0 && c.Failed == c.RunGen
}

// mayRun: it was seen running, or was ordered to stop during a start that may have succeeded.
func (c Container) mayRun() bool {
	return c.State == ContainerRunning || c.State == ContainerStopped && c.StopPending != 0 && !c.Missing
}

// Transition is "starting", "stopping" or "being created" while the container is on its way to the state that is wanted, and else empty.
// A reboot from inside is a start.
func (c Container) Transition() string {
	switch {
	case c.State == ContainerCreating:
		return "being created"
	case c.Failed != 0 && c.Failed == c.RunGen: // nothing is under way
	case c.State == ContainerStopped && c.Want == WantRunning:
		return "starting"
	case c.mayRun() && c.Want == WantStopped:
		return "stopping"
	}
	return ""
}

// Status is the state to show for a container whose node is in the given state; empty: the node was not looked up. It is State, but
// [ContainerFailed] also after a failed start, and [ContainerUnknown] if it ran or was to be started when its node fell silent.
func (c Container) Status(node NodeState) ContainerState {
	switch {
	case c.StartFailed():
		return ContainerFailed
	case node == "" || node.Reporting():
	case c.mayRun(), c.State == ContainerStopped && c.Want == WantRunning:
		return ContainerUnknown
	}
	return c.State
}

// Silenced is what remains true of l when its node does not report: when it did last, and which copies it had.
func (l NodeLive) Silenced() NodeLive {
	out := NodeLive{LastReport: l.LastReport, LeaseLeft: l.LeaseLeft, Silent: true}
	for _, c := range l.Copies {
		out.Copies = append(out.Copies, CopyInfo{CTID: c.CTID, Epoch: c.Epoch, State: CopyUnknown})
	}
	return out
}
