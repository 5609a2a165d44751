package scheduler

import (
	"cmp"
	"math"
	"slices"
)

const (
	// Up to so many pairs of container and node every pair is looked at in each round of the descent; beyond, the extreme nodes only.
	allPairs = 2e6
	// Up to so many a round makes only its best move: the steepest way, which is hbal's.
	fewPairs = 1e5
	extremes = 24 // for each resource and direction
	// A move is made if so much of what it gained at the begin of the round is left.
	enough = 0.7
)

// descend makes single moves that improve the objective by more than they cost, the best first, until there is none. It works in rounds:
// the best node for each container to first order, then the moves by what they gain, each computed exactly before it is made.
func (s *search) descend() {
	type option struct {
		i, to int32
		gain  float64
	}
	var options []option
	for !s.stop() && s.open > 1 {
		sources, targets := s.all, s.openNodes()
		pairs := float64(len(sources)) * float64(len(targets))
		if pairs > allPairs {
			sources, targets = s.extremes(targets)
		}
		options = options[:0]
		k, mean := s.slopes()
		for _, i := range sources {
			if s.at[i] != s.home[i] || !s.affords(i) {
				continue
			}
			to := s.nearest(i, targets, &k, &mean)
			if to < 0 {
				continue
			}
			if gain := s.gain(i, to); gain > 0 {
				options = append(options, option{i, to, gain})
			}
		}
		slices.SortFunc(options, func(a, b option) int {
			return cmp.Or(cmp.Compare(b.gain, a.gain), cmp.Compare(a.i, b.i))
		})
		done := 0
		for _, o := range options {
			if !s.affords(o.i) {
				continue
			}
			// Others went before it, often to the same node: what is left of the gain decides, there or elsewhere. The next round asks again.
			gain := 0.0
			if s.fits(o.i, o.to) {
				gain = s.gain(o.i, o.to)
			}
			if gain < enough*o.gain {
				k, mean = s.slopes()
				if o.to = s.nearest(o.i, targets, &k, &mean); o.to >= 0 {
					gain = s.gain(o.i, o.to)
				}
			}
			if gain > 0 && gain >= enough*o.gain {
				s.take(o.i, o.to, s.valueAt(o.i, o.to), "")
				if done++; pairs <= fewPairs {
					break
				}
			}
		}
		if done == 0 {
			return
		}
	}
}

// preferenceWeight is more than any move changes the spread by.
const preferenceWeight = 10

// gain of the move beyond its price; not above 0 if the objective isn't better.
func (s *search) gain(i, to int32) float64 {
	o := s.valueAt(i, to)
	if !o.Less(s.now) {
		return 0
	}
	gain := s.now.Debt - o.Debt + s.energy(s.now.Heat, s.now.Spread) - s.energy(o.Heat, o.Spread) - s.priceOn(i, to)
	gain += preferenceWeight * float64(max(0, s.now.missed-o.missed))
	if s.o.Target > 0 && s.now.Score() <= s.o.Target {
		return 0
	}
	return gain
}

func (s *search) openNodes() []int32 {
	var nodes []int32
	for n, f := range s.flags {
		if f&nodeOpen != 0 {
			nodes = append(nodes, int32(n))
		}
	}
	return nodes
}

// slopes are the first derivatives of the spread: moving an amount that loads a node by y from load l adds k y (y + 2 (l - mean)).
func (s *search) slopes() (k, mean vec) {
	for d := range s.nd {
		mean[d] = s.s1[d] / s.open
		k[d] = s.w[d] / (2 * s.open * math.Sqrt(max(1e-12, s.s2[d]/s.open-mean[d]*mean[d])))
	}
	return k, mean
}

// nearest returns the best of the targets for i to first order, or -1.
func (s *search) nearest(i int32, targets []int32, k, mean *vec) int32 {
	pick, low := int32(-1), math.Inf(1)
	a, standby := &s.amount[i], s.standbyOf(i)
	if len(standby) > 0 {
		targets = slices.Concat(standby, targets)
	}
	for _, t := range targets {
		load, inv, cost := &s.load[t], s.inv(t), 0.0
		for d := range s.nd & (maxDims - 1) {
			y := a[d] * inv[d]
			cost += k[d] * y * (y + 2*(load[d]-mean[d]))
		}
		cool := cost
		if s.hot {
			for d := range s.nd {
				if h := s.prof.Dims[d].High; h > 0 && load[d]+a[d]*inv[d] > h {
					cost += heatWeight * (over(load[d]+a[d]*inv[d], h) - over(load[d], h))
				}
			}
		}
		if missed := s.missed[s.sel[i]]; missed != nil && cost > cool {
			cost += preferenceWeight * math.MaxUint8 // heat comes before all preferences
		} else if missed != nil {
			cost += preferenceWeight * float64(missed[t])
		}
		if len(standby) > 0 {
			cost += s.detour(i, t)
		}
		if cost < low && t != s.at[i] && s.fits(i, t) {
			pick, low = t, cost
		}
	}
	return pick
}

// extremes returns the containers on the most loaded nodes and the least loaded nodes, of each resource.
func (s *search) extremes(nodes []int32) (sources, targets []int32) {
	from, to := make([]bool, len(s.load)), make([]bool, len(s.load))
	order := slices.Clone(nodes)
	for d := range s.nd {
		if s.s2[d] == 0 {
			continue
		}
		selectTop(order, extremes, func(n int32) float64 { return s.load[n][d] })
		for _, n := range order[:min(extremes, len(order))] {
			from[n] = true
		}
		selectTop(order, extremes, func(n int32) float64 { return -s.load[n][d] })
		for _, n := range order[:min(extremes, len(order))] {
			to[n] = true
		}
	}
	for _, n := range nodes {
		if to[n] {
			targets = append(targets, n)
		}
	}
	for n := range s.load {
		if from[n] {
			for _, i := range s.m.here[n] {
				if s.at[i] == int32(n) && s.m.cts[i].Fixed == "" {
					sources = append(sources, i)
				}
			}
		}
	}
	return sources, targets
}

// selectTop brings the k nodes with the greatest value to the front, in no certain order but always the same.
func selectTop(nodes []int32, k int, value func(int32) float64) {
	if k >= len(nodes) {
		return
	}
	heap := nodes[:k] // the smallest of the greatest first
	down := func(i int) {
		for {
			c := 2*i + 1
			if c >= k {
				return
			}
			if c+1 < k && value(heap[c+1]) < value(heap[c]) {
				c++
			}
			if value(heap[i]) <= value(heap[c]) {
				return
			}
			heap[i], heap[c] = heap[c], heap[i]
			i = c
		}
	}
	for i := k/2 - 1; i >= 0; i-- {
		down(i)
	}
	for j := k; j < len(nodes); j++ {
		if value(nodes[j]) > value(heap[0]) {
			heap[0], nodes[j] = nodes[j], heap[0]
			down(0)
		}
	}
}
