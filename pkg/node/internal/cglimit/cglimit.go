// Package cglimit sets the cgroup limits that name a host's own CPUs and disks, and judges CPU quotas, on v1 and v2.
package cglimit

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgstat"
)

// EffectiveCPUs lists the CPUs that a cgroup's tasks can run on; it is empty if no cpuset confines them.
func EffectiveCPUs(d cgstat.Dirs) string {
	if dir, v1 := d["cpuset"]; v1 {
		return read(dir, "cpuset.effective_cpus")
	}
	for dir := d[""]; len(dir) > 1; dir = filepath.Dir(dir) { // the controller may be enabled only further up
		if list := read(dir, "cpuset.cpus.effective"); list != "" {
			return list
		}
	}
	return ""
}

// CPUs confines a cgroup to a list of CPUs; an empty one gives it those of its parent.
func CPUs(d cgstat.Dirs, list string) error {
	dir, v1 := d["cpuset"]
	if !v1 {
		dir = d[""]
	} else if list == "" {
		list = read(filepath.Dir(dir), "cpuset.cpus")
	}
	if err := cgroups.WriteFile(dir, "cpuset.cpus", list+"\n"); err != nil {
		return fmt.Errorf("cpumask %s: %w", list, err)
	}
	return nil
}

// HasCPUs tells whether a cgroup has a list of CPUs of its own.
func HasCPUs(d cgstat.Dirs) bool {
	if dir, v1 := d["cpuset"]; v1 {
		return read(dir, "cpuset.cpus") != read(filepath.Dir(dir), "cpuset.cpus")
	}
	return read(d[""], "cpuset.cpus") != ""
}

// Numbers returns MAJOR:MINOR of disks, which are directories in /sys.
func Numbers(disks []string) (numbers []string) {
	for _, dir := range disks {
		numbers = append(numbers, read(dir, "dev"))
	}
	return numbers
}

// CanThrottle tells whether the cgroup has I/O throttling.
func CanThrottle(d cgstat.Dirs) bool {
	return exists(d["blkio"], "blkio.throttle.read_bps_device") || exists(d[""], "io.max")
}

// Throttle limits reads, and likewise writes, on each device; 0 is no limit.
func Throttle(d cgstat.Dirs, devices []string, bytes, ops uint64) (err error) {
	if !CanThrottle(d) {
		return nil
	}
	for _, dev := range devices {
		if dir, v1 := d["blkio"]; v1 {
			for file, n := range map[string]uint64{"read_bps": bytes, "write_bps": bytes, "read_iops": ops, "write_iops": ops} {
				err = cmp.Or(err, cgroups.WriteFile(dir, "blkio.throttle."+file+"_device", fmt.Sprint(dev, " ", n)))
			}
		} else {
			err = cmp.Or(err, cgroups.WriteFile(d[""], "io.max", fmt.Sprintf("%s rbps=%s wbps=%[2]s riops=%s wiops=%[3]s", dev, orMax(bytes), orMax(ops))))
		}
	}
	if err != nil {
		return fmt.Errorf("I/O limit: %w", err)
	}
	return nil
}

// HasThrottle tells whether a cgroup limits I/O on any device.
func HasThrottle(d cgstat.Dirs) bool {
	return read(d[""], "io.max") != "" || slices.ContainsFunc([]string{"read_bps", "write_bps", "read_iops", "write_iops"}, func(file string) bool {
		return read(d["blkio"], "blkio.throttle."+file+"_device") != ""
	})
}

func orMax(n uint64) string {
	if n == 0 {
		return "max"
	}
	return strconv.FormatUint(n, 10)
}

// weights maps a priority to a weight. The default priority has the kernel's default weight.
var weights = [cluster.MaxIOPrio + 1]int{10, 20, 40, 70, 100, 200, 400, 800}

// Priority sets the weight for each I/O controller that the kernel has; nil is the default.
func Priority(d cgstat.Dirs, prio *int) (err error) {
	weight := weights[min(max(*cmp.Or(prio, new(cluster.DefaultIOPrio)), 0), cluster.MaxIOPrio)]
	for _, f := range weightFiles(d) {
		if exists(f[0], f[1]) {
			err = errors.Join(err, cgroups.WriteFile(f[0], f[1], strconv.Itoa(weight)))
		}
	}
	if err != nil {
		return fmt.Errorf("ioprio: %w", err)
	}
	return nil
}

// HasPriority tells whether a cgroup has another weight than the default.
func HasPriority(d cgstat.Dirs) bool {
	return slices.ContainsFunc(weightFiles(d), func(f [2]string) bool {
		weight, _, _ := strings.Cut(strings.TrimPrefix(read(f[0], f[1]), "default "), "\n")
		return weight != "" && weight != strconv.Itoa(weights[cluster.DefaultIOPrio])
	})
}

func weightFiles(d cgstat.Dirs) [][2]string {
	return [][2]string{{d["blkio"], "blkio.bfq.weight"}, {d[""], "io.bfq.weight"}, {d[""], "io.weight"}}
}

// Weighs tells whether weights have an effect on a disk, or on one below it: it needs the BFQ scheduler or the cost controller.
func Weighs(disks []string) bool {
	for _, dir := range disks {
		below, _ := filepath.Glob(dir + "/slaves/*")
		if exists(dir, "partition") {
			below = []string{dir + "/.."}
		}
		if strings.Contains(read(dir, "queue/scheduler"), "[bfq]") || Weighs(below) ||
			strings.Contains("\n"+read("/sys/fs/cgroup", "io.cost.qos"), "\n"+read(dir, "dev")+" enable=1") {
			return true
		}
	}
	return false
}

func read(dir, file string) string {
	b, _ := os.ReadFile(dir + "/" + file)
	return strings.TrimSpace(string(b))
}

func exists(dir, file string) bool {
	_, err := os.Stat(dir + "/" + file)
	return dir != "" && err == nil
}
