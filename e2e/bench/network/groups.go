package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
)

// groups measures a container with 100 rules, of which the last ones match, beside one without.
func (b bench) groups(ctx context.Context) error {
	create := []string{"security-group", "create", "hundred"}
	for i := range 49 {
		create = append(create, "--rule", fmt.Sprintf("in tcp %d from 10.77.0.0/16", 100+i), "--rule", fmt.Sprintf("in udp %d from 10.77.0.0/16", 100+i))
	}
	if _, err := b.Must(ctx, append(create, "--rule", "in any from 10.77.0.0/16", "--rule", "out any to 10.77.0.0/16")...); err != nil {
		return err
	}
	g, err := b.Start(ctx, "filtered", "n1", "--network", "bridged", "--ipadd", "auto", "--security-group", "hundred")
	if err != nil {
		return err
	}
	b.guests["filtered"] = g
	plain, err1 := b.pathTo(ctx, "n1", "bridged")
	filtered, err2 := b.pathTo(ctx, "n1", "filtered")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	const length = 100 * time.Millisecond
	fmt.Printf("%-22s  %9s  %9s  %5s  goal: at least %g\n", "TRAFFIC", "NO RULES", "100 RULES", "RATIO", groupsGoal)
	for _, row := range []struct {
		name    string
		unit    float64
		measure func(path) (float64, error)
	}{
		{"TCP in, Gbit/s", 1e9, func(p path) (float64, error) { return p.measure(ctx, "in", length/5, length) }},
		{"TCP out, Gbit/s", 1e9, func(p path) (float64, error) { return p.measure(ctx, "out", length/5, length) }},
		{"UDP round trips, 1000/s", 1e3, func(p path) (float64, error) { return p.roundTrips(length) }},
	} {
		rounds := make([][2]float64, 10*b.rounds)
		for r := range rounds {
			for turn := range 2 {
				i := (r + turn) % 2
				if rounds[r][i], err = row.measure([]path{plain, filtered}[i]); err != nil {
					return fmt.Errorf("%s: %w", row.name, err)
				}
			}
		}
		median := func(of func([2]float64) float64) float64 { return stats.Median(stats.Column(rounds, of)) }
		ratio := median(func(r [2]float64) float64 { return r[1] / r[0] })
		fmt.Printf("%-22s  %9.1f  %9.1f  %5.2f  %s\n", row.name, median(func(r [2]float64) float64 { return r[0] })/row.unit,
			median(func(r [2]float64) float64 { return r[1] })/row.unit, ratio, verdict(ratio >= groupsGoal))
	}
	_, err = b.Must(ctx, "destroy", "--yes", "--force", g.CTID)
	return err
}

// roundTrips returns how many small datagrams go there and back in a second. One thread serves both ends, so nothing waits.
func (p path) roundTrips(length time.Duration) (float64, error) {
	var near, far *net.UDPConn
	err := p.to.Do(func() (err error) {
		far, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.ip, 0)))
		return err
	})
	if err != nil {
		return 0, err
	}
	defer far.Close()
	if err := p.from.Do(func() (err error) { near, err = net.DialUDP("udp", nil, far.LocalAddr().(*net.UDPAddr)); return err }); err != nil {
		return 0, err
	}
	defer near.Close()
	begin, count, data := time.Now(), 0, make([]byte, 64)
	err = errors.Join(near.SetDeadline(begin.Add(time.Minute)), far.SetDeadline(begin.Add(time.Minute)))
	for ; err == nil && time.Since(begin) < length; count++ {
		_, err1 := near.Write(data)
		_, from, err2 := far.ReadFromUDPAddrPort(data)
		_, err3 := far.WriteToUDPAddrPort(data, from)
		_, err4 := near.Read(data)
		err = errors.Join(err1, err2, err3, err4)
	}
	return float64(count) / time.Since(begin).Seconds(), err
}
