package node

// DiskMeter is a [Runtime] that knows how many bytes are free for the roots of containers.
type DiskMeter interface {
	DiskFree() (uint64, error)
}

// measureDisk updates what [cluster.HostNow] says of the disk. A report does not ask the disk itself, since that may hang.
func (a *Agent) measureDisk() {
	reported := func(bytes uint64, err error) uint64 {
		if err != nil {
			a.log.Debug("measure the disk", "err", err)
			return 0
		}
		return max(bytes, 1)
	}
	if a.rt.diskMeter != nil {
		a.diskFree.Store(reported(a.rt.diskMeter.DiskFree()))
	}
	if a.rt.room != nil {
		a.usable.Store(reported(a.rt.room.Usable()))
	}
}
