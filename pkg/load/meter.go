package load

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// DefaultRecent is the time that the mean and the lasting load are about.
const DefaultRecent = 3 * time.Minute

const (
	// samples are kept of each series.
	samples = 30
	// recent is how many of the last samples the mean and the lasting load are about.
	recent = 18
	// enough samples make a figure.
	enough = 3
)

// The quantities of a sample. Those that are counted come first.
const (
	cpu = iota // thousandths of a CPU
	disk
	net
	wait // share of the time, in thousandths
	counted
	memory = counted
	width  = counted + 1
)

// counters are totals since some start, and memory as it is. CPU times are nanoseconds.
type counters [width]uint64

// series are the last samples of one container or host.
type series struct {
	node string
	at   time.Time // of last
	last counters
	ring [samples][width]float32
	ends [samples]int64 // of each sample in ring: Unix milliseconds
	n    int            // taken in all
}

// Sample is what an agent reports of one container.
type Sample struct {
	CTID  string
	Usage cluster.Usage
}

// Meter keeps the samples. The zero value is ready.
type Meter struct {
	Recent time.Duration // what the mean and the lasting load are about; 0: [DefaultRecent]

	mu         sync.Mutex
	containers map[string]*series
	hosts      map[string]*series // what the host uses in all
	inside     map[string]*series // what its containers use, sampled at the same time
}

// step is the time between two samples.
func (m *Meter) step() time.Duration { return cmp.Or(m.Recent, DefaultRecent) / recent }

// Report takes what node reported at a moment. host is nil if the agent does not measure its host.
func (m *Meter) Report(node string, at time.Time, host *cluster.HostUsage, containers []Sample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.containers == nil {
		m.containers, m.hosts, m.inside = map[string]*series{}, map[string]*series{}, map[string]*series{}
	}
	in := m.inside[node]
	if in != nil && at.Sub(in.at) < m.step() {
		return
	}
	if in == nil {
		in = &series{node: node}
		m.inside[node] = in
	}
	var sum [width]float32
	for _, c := range containers {
		s := m.containers[c.CTID]
		if s == nil {
			s = &series{}
			m.containers[c.CTID] = s
		}
		u := c.Usage
		if x, ok := s.take(node, at, m.step(), counters{cpu: u.CPUNanos, disk: u.ReadBytes + u.WriteBytes, net: u.NetRxBytes + u.NetTxBytes, memory: u.MemoryBytes}); ok {
			for i := range sum {
				sum[i] += x[i]
			}
		}
	}
	in.at = at
	in.push(sum)
	if host == nil {
		delete(m.hosts, node)
		return
	}
	h := m.hosts[node]
	if h == nil {
		h = &series{}
		m.hosts[node] = h
	}
	h.take(node, at, m.step(), counters{cpu: host.CPUNanos, disk: host.DiskBytes, net: host.NetBytes, wait: host.CPUWaitNanos, memory: host.MemoryBytes})
}

// take makes a sample of the difference to the last counters. ok: there was one to compare with.
func (s *series) take(node string, at time.Time, step time.Duration, now counters) (x [width]float32, ok bool) {
	was, span := s.last, at.Sub(s.at)
	fresh := s.node != node || s.at.IsZero() || span <= 0 || span > samples*step
	for i := range counted {
		fresh = fresh || now[i] < was[i] // started anew
	}
	s.node, s.at, s.last = node, at, now
	if fresh {
		return x, false
	}
	sec := float32(span.Seconds())
	for i := range counted {
		x[i] = float32(now[i]-was[i]) / sec
	}
	x[cpu] /= 1e6  // nanoseconds per second are 1e9 to a CPU
	x[wait] /= 1e6 // and 1e9 to all of the time
	x[memory] = float32(now[memory])
	s.push(x)
	return x, true
}

func (s *series) push(x [width]float32) {
	s.ring[s.n%samples], s.ends[s.n%samples] = x, s.at.UnixMilli()
	s.n++
}

// quantile returns the q-quantile of one quantity over the last n samples, the upper one of two.
func (s *series) quantile(what, n int, q float64) float64 {
	n = min(n, s.n, samples)
	if n == 0 {
		return 0
	}
	var buf [samples]float32
	v := buf[:0]
	for i := range n {
		v = append(v, s.ring[(s.n-1-i)%samples][what])
	}
	slices.Sort(v)
	return float64(v[min(int(q*float64(n)), n-1)])
}

// mean returns the mean of one quantity over the last n samples.
func (s *series) mean(what, n int) float64 {
	n = min(n, s.n, samples)
	sum := 0.0
	for i := range n {
		sum += float64(s.ring[(s.n-1-i)%samples][what])
	}
	return sum / float64(max(n, 1))
}

func loadOf(of func(what int) float64) cluster.Load {
	n := func(what int) uint64 { return uint64(of(what) + 0.5) }
	return cluster.Load{CPUMilli: n(cpu), MemoryBytes: n(memory), DiskBps: n(disk), NetBps: n(net), Pressure: min(of(wait)/1000, 1)}
}

func (s *series) p95() cluster.Load {
	return loadOf(func(what int) float64 { return s.quantile(what, samples, 0.95) })
}

func (s *series) figures() Figures {
	return Figures{s.p95(), loadOf(func(what int) float64 { return s.mean(what, recent) })}
}

// Figures are those of a container or of a host.
type Figures struct {
	P95  cluster.Load // over all samples: five minutes, where the mean is about three
	Mean cluster.Load // over [Meter.Recent]
}

// Snapshot is what is known at a moment. Who has too few samples is not in it.
type Snapshot struct {
	Containers map[string]Figures // by CTID
	// Hosts have what runs there beside containers.
	Hosts map[string]Figures
	// Whole is what each host uses in all, containers included: the host's own figures, or without them those of its containers.
	Whole map[string]Figures
	// Lasting is the CPU use, in thousandths of a CPU, that each host had for three quarters of [Meter.Recent].
	Lasting map[string]uint64
}

// Snapshot works everything out.
func (m *Meter) Snapshot() Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := Snapshot{map[string]Figures{}, map[string]Figures{}, map[string]Figures{}, map[string]uint64{}}
	for ctid, s := range m.containers {
		if s.n >= enough {
			out.Containers[ctid] = s.figures()
		}
	}
	for node, in := range m.inside {
		if in.n < enough {
			continue
		}
		all, beneath := in, in.figures()
		if h := m.hosts[node]; h != nil && h.n >= enough {
			all = h
			whole := h.figures()
			out.Hosts[node] = Figures{beside(whole.P95, beneath.P95), beside(whole.Mean, beneath.Mean)}
		}
		out.Whole[node] = all.figures()
		if all.n >= recent {
			out.Lasting[node] = uint64(all.quantile(cpu, recent, 0.25))
		}
	}
	return out
}

// beside is what a host uses without its containers.
func beside(host, inside cluster.Load) cluster.Load {
	sub := func(a, b uint64) uint64 { return a - min(a, b) }
	return cluster.Load{CPUMilli: sub(host.CPUMilli, inside.CPUMilli), MemoryBytes: sub(host.MemoryBytes, inside.MemoryBytes),
		DiskBps: sub(host.DiskBps, inside.DiskBps), NetBps: sub(host.NetBps, inside.NetBps), Pressure: host.Pressure}
}

// Container returns the figures of one container, and whether there are any yet.
func (m *Meter) Container(ctid string) (cluster.Load, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.containers[ctid]; s != nil && s.n >= enough {
		return s.p95(), true
	}
	return cluster.Load{}, false
}

// History returns the samples of one container, oldest first.
func (m *Meter) History(ctid string) []cluster.LoadSample {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.containers[ctid].history()
}

// HostHistory returns the samples of what a host uses in all, oldest first.
func (m *Meter) HostHistory(node string) []cluster.LoadSample {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cmp.Or(m.hosts[node], m.inside[node]).history()
}

func (s *series) history() []cluster.LoadSample {
	out := []cluster.LoadSample{}
	if s != nil {
		for i := max(0, s.n-samples); i < s.n; i++ {
			out = append(out, cluster.LoadSample{Time: time.UnixMilli(s.ends[i%samples]).UTC(),
				Load: loadOf(func(what int) float64 { return float64(s.ring[i%samples][what]) })})
		}
	}
	return out
}

// Host returns what a host uses in all, and whether that is known yet.
func (m *Meter) Host(node string) (cluster.Load, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range []*series{m.hosts[node], m.inside[node]} {
		if s != nil && s.n >= enough {
			return s.p95(), true
		}
	}
	return cluster.Load{}, false
}

// Forget drops what was not reported since a moment.
func (m *Meter) Forget(before time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, all := range []map[string]*series{m.containers, m.hosts, m.inside} {
		for k, s := range all {
			if s.at.Before(before) {
				delete(all, k)
			}
		}
	}
}
