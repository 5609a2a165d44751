package tcp

import (
	"cmp"

	tcp_stream "github.com/checkpoint-restore/go-criu/v7/crit/images/tcp-stream"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

const optionMicroseconds = 64 // TCPI_OPT_USEC_TS

// Adapt clears the lowest bit of the images' timestamp clocks that count milliseconds, as Linux does itself from 6.7 on, where that bit
// selects microseconds. Half of an older kernel's clocks would else run a thousand times as fast. After 36 idle minutes the peer would
// take such a connection's segments for old ones, and drop them.
func Adapt(images string) error {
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
