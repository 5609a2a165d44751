package sockets

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// The layout of struct group_filter, which begins with a struct group_req.
const (
	groupAt     = 8
	storageSize = 128
	requestSize = groupAt + storageSize
	sourcesAt   = requestSize + 8
)

// joinedGroups returns a request to join each group that any socket has joined.
func joinedGroups(g *carry.Guest) ([]option, error) {
	type key struct{}
	return carry.Snapshot(g, key{}, func() ([]option, error) {
		v4, err4 := proc.ReadFile(g.Proc("net/igmp"))
		v6, err6 := proc.ReadFile(g.Proc("net/igmp6"))
		if err := errors.Join(err4, err6); err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
		return parseGroups(v4, v6), nil
	})
}

func parseGroups(igmp, igmp6 string) (all []option) {
	add := func(level int, family uint16, device string, addressAt int, address []byte) {
		index, _ := strconv.Atoi(device)
		request := make([]byte, requestSize)
		native.PutUint32(request, uint32(index))
		native.PutUint16(request[groupAt:], family)
		copy(request[groupAt+addressAt:], address)
		all = append(all, option{level, unix.MCAST_JOIN_GROUP, request})
	}
	var device string
	for line := range strings.Lines(igmp) { // a line for a device, then an indented one for each group
		if f := strings.Fields(line); len(f) == 0 {
			continue
		} else if line[0] != '\t' {
			device = f[0]
		} else if group, err := strconv.ParseUint(f[0], 16, 32); err == nil {
			add(unix.SOL_IP, unix.AF_INET, device, 4, native.AppendUint32(nil, uint32(group)))
		}
	}
	for line := range strings.Lines(igmp6) {
		if f := strings.Fields(line); len(f) >= 3 {
			group, _ := hex.DecodeString(f[2])
			add(unix.SOL_IPV6, unix.AF_INET6, f[0], 8, group)
		}
	}
	return all
}

// memberships returns the options that make a socket a member of the groups of fd. Nothing lists these, but asking for a
// group's source filter succeeds only for a member.
func memberships(g *carry.Guest, fd int) (all []option, err error) {
	groups, err := joinedGroups(g)
	for _, join := range groups {
		query := append(bytes.Clone(join.Value), make([]byte, sourcesAt-requestSize)...)
		if _, err := carry.GetOption(fd, join.Level, unix.MCAST_MSFILTER, query); err != nil {
			continue
		}
		all = append(all, join)
		if sources := native.Uint32(query[sourcesAt-4:]); sources > 0 {
			filter, err := carry.GetOption(fd, join.Level, unix.MCAST_MSFILTER, append(query, make([]byte, sources*storageSize)...))
			if err != nil {
				return nil, err
			}
			all = append(all, option{join.Level, unix.MCAST_MSFILTER, filter})
		}
	}
	return all, err
}
