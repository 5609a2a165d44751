package descriptors

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/sockets"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// inFlight judges the descriptors that were sent over unix sockets and not yet received. Unless the container is frozen, it sees only
// the first message of each socket.
func inFlight(g *carry.Guest, frozen bool) (found []cluster.Blocker, err error) {
	err = sockets.EachInFlight(g, frozen, func(s *carry.Socket, fd int) {
		if link, err := os.Readlink(carry.OwnPath(fd)); err == nil && !carriedInFlight(g, fd, link) {
			reason := fmt.Sprintf("has not received the descriptor of %s that was sent to it (descriptor %d)", fstree.Quote(link), s.FD)
			found = append(found, s.Process.Blocker("socket-busy", reason, "try again when it has caught up, or "+carry.RestartRemedy))
		}
	})
	return found, err
}

// carriedInFlight lists the files that need neither a process to be restored in, nor a unit.
func carriedInFlight(g *carry.Guest, fd int, link string) bool {
	st, err := statx(fd, "")
	if err != nil {
		return false
	}
	switch kind, _, _ := strings.Cut(link, ":"); {
	case strings.HasPrefix(link, "/"):
		return !strings.HasPrefix(link, "/proc/") && (st.Mode&unix.S_IFMT != unix.S_IFCHR || stateless(st))
	case kind == "pipe":
		return true
	case kind == "anon_inode":
		return link == "anon_inode:[eventfd]"
	case kind == "socket":
		held, _ := g.Sockets() // the message is in one of them
		family, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
		info, _ := proc.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(fd))
		unseen := cmp.Or(proc.Field(info, "scm_fds"), "0") != "0" // nobody judges the descriptors that wait in it
		return family == unix.AF_UNIX && !unseen && sockets.CarriedInFlight(g, fd) || slices.ContainsFunc(held, func(s *carry.Socket) bool { return s.Link == link })
	}
	return namespace(g, link).reason == ""
}
