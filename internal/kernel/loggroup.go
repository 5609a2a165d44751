package kernel

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/cilium/ebpf/btf"
)

const (
	sockNamespace  Field = "sock.__sk_common.skc_net.net"
	namespaceData  Field = "net.gen"
	dataCount      Field = "net_generic.s.len"
	logBuckets     Field = "nfnl_log_net.instance_table"
	groupNext      Field = "nfulnl_instance.hlist.next"
	groupNamespace Field = "nfulnl_instance.net"
	groupNumber    Field = "nfulnl_instance.group_num"
	groupBuffer    Field = "nfulnl_instance.nlbufsiz"
	groupThreshold Field = "nfulnl_instance.qthreshold"
	groupFlags     Field = "nfulnl_instance.flags"
)

// logLayout is loaded when a group exists: only then has the kernel's module to be there.
var logLayout = sync.OnceValues(func() (layout, error) {
	spec, err := btf.LoadKernelSpec()
	if err != nil {
		return nil, err
	}
	l := layout{}
	missing := l.add(spec, sockNamespace, namespaceData, dataCount)
	if module, builtIn := btf.LoadKernelModuleSpec("nfnetlink_log"); builtIn == nil {
		spec = module
	}
	if missing = append(missing, l.add(spec, logBuckets, groupNext, groupNamespace, groupNumber, groupBuffer, groupThreshold, groupFlags)...); missing != nil {
		return nil, fmt.Errorf("this kernel has no %s", strings.Join(missing, ", "))
	}
	return l, nil
})

// LogGroup is what /proc does not show of a group of the firewall's log.
type LogGroup struct {
	Buffer, Threshold uint32
	Flags             uint16
}

// LogGroup reads one in the socket's network namespace.
func (s Socket) LogGroup(number uint16) (LogGroup, error) {
	l, err := logLayout()
	if err != nil || s.at == 0 {
		return LogGroup{}, cmp.Or(err, Prepare())
	}
	// Each module has a slot in the namespace. Which one is not known, so all are taken for the log's, until one leads back.
	const buckets, mostGroups, mostSlots = 16, 1 << 16, 1024
	namespace := s.follow(s.at, l[sockNamespace])
	data := s.follow(namespace, l[namespaceData])
	for slot := range min(s.number(data, l[dataCount]), mostSlots) {
		group := s.follow(data, field{8 * slot, 8}, field{l[logBuckets].offset + 8*uint64(number%buckets), 8})
		for range mostGroups / buckets {
			if group == 0 || s.follow(group, l[groupNamespace]) != namespace {
				break
			}
			if s.number(group, l[groupNumber]) == uint64(number) {
				return LogGroup{uint32(s.number(group, l[groupBuffer])), uint32(s.number(group, l[groupThreshold])), uint16(s.number(group, l[groupFlags]))}, nil
			}
			group = s.follow(group, l[groupNext])
		}
	}
	return LogGroup{}, errors.New("it is not in the kernel's table")
}
