package lab

import (
	"fmt"
	"net"
	"os"
	"slices"
)

// MasterHTTPPort is that of the REST API and the web page inside the lab.
const MasterHTTPPort = 7743

// serveWeb gives each master a free port on the machine's loopback, which its keeper relays to the web page.
func serveWeb(hosts []Host) error {
	for i := range hosts {
		h := &hosts[i]
		d := slices.IndexFunc(h.Daemons, func(d Daemon) bool { return d.Role == RoleMaster })
		if d < 0 {
			continue
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return fmt.Errorf("find a port for the web page: %w", err)
		}
		defer l.Close()
		h.Web = l.Addr().String()
		h.Daemons[d].Argv = slices.Insert(h.Daemons[d].Argv, 1, "--http-listen", addr(h.IP, MasterHTTPPort), "--http-advertise", h.Web)
	}
	return nil
}

// webSocket listens in the machine's network, which a keeper cannot do itself.
func webSocket(at string) (*os.File, error) {
	l, err := net.Listen("tcp", at)
	if err != nil {
		return nil, fmt.Errorf("the web page's port: %w", err)
	}
	defer l.Close()
	return l.(*net.TCPListener).File()
}

// inheritedWebSocket is the keeper's end of webSocket.
func inheritedWebSocket() (net.Listener, error) {
	f := os.NewFile(keeperWebFd, "web")
	defer f.Close()
	return net.FileListener(f)
}
