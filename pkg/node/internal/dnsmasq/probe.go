package dnsmasq

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"time"
)

// A server that has not answered so many probes in a row hangs.
const maxMisses, probeWait = 5, time.Second

// probeQuery asks for the address of "probe", which is answered locally since it has no dot.
var probeQuery = []byte("vz\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x05probe\x00\x00\x01\x00\x01")

var errHangs = errors.New("dnsmasq does not answer, and is replaced")

// misses tells whether a server has taken a query and kept silent. The query passes the loopback device, and so no fence.
func misses(server netip.Addr) bool {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(server, 53)))
	if err != nil {
		return false
	}
	defer c.Close()
	if _, err = c.Write(probeQuery); err == nil && c.SetReadDeadline(time.Now().Add(probeWait)) == nil {
		_, err = c.Read(make([]byte, 512))
	}
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// keep starts a server again that has died, and ends one that hangs.
func (s *Servers) keep(one *server) {
	one.mu.Lock()
	want, runs := one.want, one.loaded != nil
	one.mu.Unlock()
	missed := want != nil && runs && misses(want.address)

	one.mu.Lock()
	defer one.mu.Unlock()
	if one.misses++; !missed {
		one.misses = 0
	}
	if one.want == nil || time.Since(one.failed) <= retryAfter {
		return
	}
	if one.misses < maxMisses {
		s.note(one, one.run())
		return
	}
	if p := find(one.dir); p != nil {
		_ = p.end() // else run finds it
		p.close()
	}
	s.note(one, errors.Join(errHangs, one.run()))
}
