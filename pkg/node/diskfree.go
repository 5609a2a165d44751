package node

// DiskMeter is a [Runtime] that knows how many bytes are free for the roots of containers.
type DiskMeter interface {
	DiskFree() (uint64, error)
}

// measureDisk updates what [cluster.HostNow] says of the disk. A report does not ask the disk itself, since that may hang.
func (a *Agent) measureDisk() {
	if a.rt.room != nil {
		usable, _ := a.rt.room.Usable() // the error is the one below
		a.usable.Store(usable)
	}
	if a.rt.diskMeter == nil {
		return
	}
	free, err := a.rt.diskMeter.DiskFree()
	if free = max(free, 1); err != nil {
		a.log.Debug("measure the disk", "err", err)
		free = 0
	}
	a.diskFree.Store(free)
}
