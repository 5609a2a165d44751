package kernel

import (
	"encoding/binary"
	"strings"

	"github.com/cilium/ebpf/btf"
)

// What a socket has that getsockopt does not show. Ask only a socket of the kind that the structure is for.
const (
	PendingError     Field = "sock.sk_err"
	ErrorQueue       Field = "sock.sk_error_queue.qlen"
	SendQueue        Field = "sock.sk_write_queue.qlen"
	TimestampCounter Field = "sock.sk_tskey"
	ZeroCopyCounter  Field = "sock.sk_zckey"
	PollBudget       Field = "sock.sk_busy_poll_budget"
	IPsecPolicies    Field = "sock.sk_policy" // two pointers
	PortProgram      Field = "sock_reuseport.prog"
	MulticastDevice  Field = "inet_sock.mc_index"
	FlowLabels       Field = "inet_sock.ipv6_fl_list"
	OlderFlowLabels  Field = "ipv6_pinfo.ipv6_fl_list"
	FragmentSize     Field = "ipv6_pinfo.frag_size"
	AnycastGroups    Field = "ipv6_pinfo.ipv6_ac_list"
	PacketInfo       Field = "ipv6_pinfo.sticky_pktinfo"
	SavedSYN         Field = "tcp_sock.saved_syn"
	MD5Keys          Field = "tcp_sock.md5sig_info"
	AOKeys           Field = "tcp_sock.ao_info"
	TellsUnread      Field = "unix_sock.recvmsg_inq"
	KeepsRights      Field = "unix_sock.scm_rights_notrunc"
)

// The way to these.
const (
	fileData     Field = "file.private_data"
	socketSock   Field = "socket.sk"
	sockIPv6     Field = "inet_sock.pinet6"
	sockPortPeer Field = "sock.sk_reuseport_cb"
)

func (v *view) findSockets(spec *btf.Spec) {
	v.layout = layout{}
	v.missing = v.layout.add(spec, fileData, socketSock, sockIPv6, sockPortPeer, PendingError, ErrorQueue, SendQueue, TimestampCounter,
		ZeroCopyCounter, PortProgram, MulticastDevice, FragmentSize, AnycastGroups, PacketInfo, SavedSYN)
	v.missing = append(v.missing, v.layout.add(spec, queueFields...)...)
	v.missing = append(v.missing, v.layout.add(spec, tableFields...)...)
	v.missing = append(v.missing, v.layout.addLocks(spec)...)
	v.layout.add(spec, PollBudget, IPsecPolicies, MD5Keys, AOKeys, TellsUnread, KeepsRights, fileOwnerInline) // by version or configuration
	if len(v.layout.add(spec, FlowLabels, OlderFlowLabels)) == 2 {
		v.missing = append(v.missing, string(FlowLabels))
	}
}

// Socket is one that this process has open, and keeps open while it is read. In the zero value all fields are 0.
type Socket struct {
	*view
	at address
}

// SocketOf returns the zero value, and false, if [Prepare] has an error.
func SocketOf(fd int) (Socket, bool) {
	v, err := loadView()
	if err != nil || len(v.missing) > 0 {
		return Socket{}, false
	}
	file := v.ownFile(fd)
	at := v.along(file, fileData, socketSock)
	return Socket{v, at}, at != 0
}

// along is [peeker.follow] by names.
func (v *view) along(a address, path ...Field) address {
	for _, name := range path {
		f, ok := v.layout[name]
		if !ok {
			return 0
		}
		a = v.follow(a, f)
	}
	return a
}

// structure finds the one that has a field.
func (s Socket) structure(f Field) address {
	switch name, _, _ := strings.Cut(string(f), "."); {
	case s.at == 0:
		return 0
	case name == "ipv6_pinfo":
		return s.along(s.at, sockIPv6)
	case name == "sock_reuseport":
		return s.along(s.at, sockPortPeer)
	}
	return s.at
}

// Number reads a field. It is 0 if this kernel or this socket has none.
func (s Socket) Number(f Field) uint64 {
	if at := s.structure(f); at != 0 {
		return uint64(s.along(at, f))
	}
	return 0
}

// Bytes reads a field whose size is a multiple of 4.
func (s Socket) Bytes(f Field, size int) []byte {
	raw := make([]byte, size)
	if at := s.structure(f); at != 0 {
		if place, ok := s.layout[f]; ok {
			for i := 0; i < size; i += 4 {
				binary.NativeEndian.PutUint32(raw[i:], uint32(s.number(at, field{place.offset + uint64(i), 4})))
			}
		}
	}
	return raw
}
