package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/lab"
)

// AgentPid is the machine's pid of a node's agent.
func (c *Cluster) AgentPid(node string) (int, error) {
	st, err := c.Lab.Status()
	if err != nil {
		return 0, err
	}
	for _, h := range st.Hosts {
		for _, p := range h.Processes {
			if h.Name != node || p.Role != lab.RoleNode || !p.Running {
				continue
			}
			lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", h.Pid)) // the pattern is valid
			for _, list := range lists {
				children, _ := os.ReadFile(list) // the thread has ended
				for child := range strings.FieldsSeq(string(children)) {
					if status, _ := os.ReadFile("/proc/" + child + "/status"); strings.Contains(string(status), fmt.Sprintf("NSpid:\t%s\t%d\n", child, p.Pid)) {
						return strconv.Atoi(child)
					}
				}
			}
		}
	}
	return 0, fmt.Errorf("no agent runs on %s", node)
}

// AgentCPU is the CPU time that a node's agent has used, without its children's.
func (c *Cluster) AgentCPU(node string) (time.Duration, error) {
	pid, err := c.AgentPid(node)
	if err != nil {
		return 0, err
	}
	var used unix.Timespec
	err = unix.ClockGettime(int32(^pid<<3|2), &used) // as clock_getcpuclockid names it
	return time.Duration(used.Nano()), err
}
