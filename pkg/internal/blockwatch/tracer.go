package blockwatch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// ringSize holds some 14,000 requests of one CPU, which is emptied each drainEvery.
	ringSize   = 1 << 20
	drainEvery = 50 * time.Millisecond
)

// tracer has the perf events, while any device is watched.
type tracer struct {
	mu      sync.Mutex
	devices map[uint64][]*Device
	format  format
	rings   []*ring
	timer   *time.Timer
}

var shared = tracer{devices: map[uint64][]*Device{}}

func (t *tracer) add(d *Device) (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.devices) == 0 {
		if err := t.start(); err != nil {
			t.stop()
			return err
		}
	}
	// Its count of sectors begins too low, which the first mark puts right.
	t.devices[d.dev] = append(t.devices[d.dev], d)
	return nil
}

func (t *tracer) remove(d *Device) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.devices[d.dev] = slices.DeleteFunc(t.devices[d.dev], func(o *Device) bool { return o == d }); len(t.devices[d.dev]) == 0 {
		delete(t.devices, d.dev)
	}
	if len(t.devices) == 0 {
		t.stop()
	}
}

// start passes over CPUs that are offline. What they complete later is missed, and [Device.accounted] shows that.
func (t *tracer) start() (err error) {
	if t.format, err = readFormat(); err != nil {
		return err
	}
	for cpu := 0; ; cpu++ {
		r, err := openRing(t.format.id, cpu)
		switch {
		case err == nil:
			t.rings = append(t.rings, r)
		case errors.Is(err, unix.EINVAL) && len(t.rings) > 0: // there are no more
			t.timer = time.AfterFunc(drainEvery, t.tick)
			return nil
		case !errors.Is(err, unix.ENODEV):
			return err
		}
	}
}

func (t *tracer) stop() {
	if t.timer != nil {
		t.timer.Stop()
	}
	// Closing the last event waits for the kernel's grace periods.
	go func(rings []*ring) {
		for _, r := range rings {
			r.close()
		}
	}(t.rings)
	t.rings, t.timer = nil, nil
}

func (t *tracer) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.drain(); t.timer != nil {
		t.timer.Reset(drainEvery)
	}
}

// drain is called with mu held.
func (t *tracer) drain() {
	complete := true
	for _, r := range t.rings {
		full := r.read(func(raw []byte) {
			req, ok := t.format.decode(raw)
			complete = complete && ok
			for _, d := range t.devices[req.dev] {
				d.note(req)
			}
		})
		complete = complete && !full
	}
	for _, list := range t.devices {
		for i := 0; i < len(list) && !complete; i++ {
			list[i].lost = list[i].clock
		}
	}
}

// ring is the buffer of one CPU: perf_event_open(2).
type ring struct {
	fd  int
	mem []byte
}

func openRing(tracepoint, cpu int) (*ring, error) {
	attr := unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: uint64(tracepoint), Sample: 1, Sample_type: unix.PERF_SAMPLE_RAW, Bits: unix.PerfBitDisabled}
	attr.Size = uint32(unsafe.Sizeof(attr))
	fd, err := unix.PerfEventOpen(&attr, -1, cpu, -1, unix.PERF_FLAG_FD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("perf_event_open", err)
	}
	r := &ring{fd: fd}
	filter := fmt.Appendf(nil, "dev >= %d && dev < %d && nr_sector > 0 && !(rwbs ~ \"R*\")\x00", loopMajor<<minorBits, (loopMajor+1)<<minorBits)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.PERF_EVENT_IOC_SET_FILTER, uintptr(unsafe.Pointer(&filter[0]))); errno != 0 {
		err = errno
	}
	if err == nil {
		r.mem, err = unix.Mmap(fd, 0, os.Getpagesize()+ringSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	}
	if err == nil {
		err = unix.IoctlSetInt(fd, unix.PERF_EVENT_IOC_ENABLE, 0)
	}
	if err != nil {
		r.close()
		return nil, fmt.Errorf("set up a perf event: %v", err)
	}
	return r, nil
}

func (r *ring) close() {
	_ = unix.Munmap(r.mem) // there may be none
	unix.Close(r.fd)
}

// read passes on each sample, and tells whether some may be lost. The kernel says that only with the next sample, so a full ring counts too.
func (r *ring) read(sample func(raw []byte)) (lost bool) {
	const header, longest = 8, 512
	page, data := (*unix.PerfEventMmapPage)(unsafe.Pointer(&r.mem[0])), r.mem[len(r.mem)-ringSize:]
	head, tail := atomic.LoadUint64(&page.Data_head), page.Data_tail
	defer atomic.StoreUint64(&page.Data_tail, head)
	if head-tail > ringSize-longest {
		return true
	}
	var buf [longest]byte
	for tail < head {
		at := data[tail%ringSize:] // records are aligned, so a header never wraps
		size := int(binary.NativeEndian.Uint16(at[6:]))
		if binary.NativeEndian.Uint32(at) != unix.PERF_RECORD_SAMPLE || size < header+4 || size > longest {
			return true
		}
		copy(buf[copy(buf[:size], at):size], data)
		sample(buf[header+4 : size])
		tail += uint64(size)
	}
	return false
}
