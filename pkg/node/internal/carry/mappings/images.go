package mappings

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/mm"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Adapt marks large private mappings in the images as MAP_NORESERVE. CRIU maps even a PROT_NONE reservation writable for a moment,
// and the kernel refuses a writable mapping that is larger than this host's memory.
func Adapt(images string) error {
	var host unix.Sysinfo_t
	if err := unix.Sysinfo(&host); err != nil {
		return err
	}
	large := host.Totalram * uint64(host.Unit) / 2
	files, err := criuimg.Glob(images, "mm")
	failures := quick.Map(files, func(file string) error {
		areas, err := pagemap.Areas(file) // quicker than a whole decoding, which few images need
		if err == nil && slices.ContainsFunc(areas, func(a pagemap.Area) bool { return a.End-a.Start > large }) {
			err = unreserve(file, large)
		}
		return err
	})
	return cmp.Or(err, cmp.Or(failures...))
}

func unreserve(file string, large uint64) error {
	img, err := criuimg.Open(file, &mm.MmEntry{})
	if err != nil {
		return err
	}
	for _, e := range img.Entries {
		for _, v := range e.GetVmas() {
			if v.GetEnd()-v.GetStart() > large && v.GetFlags()&(unix.MAP_PRIVATE|unix.MAP_HUGETLB) == unix.MAP_PRIVATE {
				*v.Flags |= unix.MAP_NORESERVE
			}
		}
	}
	return img.Save()
}

// LazyBytes is how much memory the restored processes are given after they run. None of it is shared.
func LazyBytes(images string) (sum uint64, err error) {
	files, err := filepath.Glob(filepath.Join(images, "pagemap-[0-9]*.img"))
	for _, file := range files {
		m, err := pagemap.Read(file)
		if err != nil {
			return 0, err
		}
		for _, e := range m.Entries {
			if e.Flags == pagemap.Lazy {
				sum += e.Pages * memory.PageSize
			}
		}
	}
	return sum, err
}
