package tcp

import (
	"cmp"

	tcp_stream "github.com/checkpoint-restore/go-criu/v7/crit/images/tcp-stream"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Clocks is the unit for the rate of the connections' timestamp clocks. From Linux 6.7 on, the lowest bit of TCP_TIMESTAMP selects
// microseconds. Before, it is a part of the time, so half of the clocks would run a thousand times as fast on a newer kernel. After
// 36 idle minutes the peer would take such a connection's segments for old ones, and drop them.
type Clocks struct{}

// Name implements [carry.Unit].
func (Clocks) Name() string { return "tcp-clocks" }

const optionMicroseconds = 64 // TCPI_OPT_USEC_TS

// Dumped clears the bit in the clocks that count milliseconds, as a newer kernel does itself.
func (Clocks) Dumped(_ *carry.Guest, images string) error {
	files, err := criuimg.Glob(images, "tcp-stream")
	failures := quick.Map(files, func(file string) error {
		return criuimg.EditFirst(file, &tcp_stream.TcpStreamEntry{}, func(s *tcp_stream.TcpStreamEntry) bool {
			if s.GetTimestamp()&1 == 0 || s.GetOptMask()&optionMicroseconds != 0 {
				return false
			}
			*s.Timestamp &^= 1
			return true
		})
	})
	return cmp.Or(err, cmp.Or(failures...))
}
