package criu

import (
	"fmt"
	"net"
	"os"
)

// ListenAmongImages makes a socket at which a CRIU that restores from dir asks its questions. It is removed with the images.
func ListenAmongImages(dir, name string, mode os.FileMode) (*net.UnixListener, error) {
	d, err := os.Open(dir) // the path of a socket may have 107 bytes
	if err != nil {
		return nil, err
	}
	defer d.Close()
	at := fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), name)
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: at, Net: "unixpacket"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	if err := os.Chmod(at, mode); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}
