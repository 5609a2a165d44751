package checkpoint

import (
	"fmt"
	"strconv"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const (
	// mostImages is how many images a migration's manifest can name: it travels as one message.
	mostImages = 28000
	// imagesOfProcess is how many CRIU writes for a process, beside one for each thread.
	imagesOfProcess = 6
)

// imageCount refuses a container whose dump would have too many images.
type imageCount struct{}

func (imageCount) Name() string { return "image-count" }

func (imageCount) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	all, err := g.Processes()
	threads := 0
	for _, p := range all {
		n, _ := strconv.Atoi(proc.Field(p.Status, "Threads")) // the kernel prints a number
		threads += n
	}
	if err != nil || imagesOfProcess*len(all)+threads <= mostImages {
		return nil, err
	}
	reason := fmt.Sprintf("its %d processes with %d threads need more than %d image files", len(all), threads, mostImages)
	return []cluster.Blocker{{Code: "process", Reason: reason, Remedy: "end some, or " + carry.RestartRemedy}}, nil
}
