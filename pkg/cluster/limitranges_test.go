package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

// probes are the checks that share a limit.
type probes []func(n int64) error

func tryAll(t *testing.T, limits map[string]probes) {
	limittest.Capped(t, func() {
		for name, all := range limits {
			limit := limittest.Value(t, name)
			for i, try := range all {
				if at, beyond := try(limit), try(limit+1); at != nil || beyond == nil {
					t.Errorf("%s, check %d: at the limit %v, and beyond it %v", name, i, at, beyond)
				}
			}
		}
	})
}

func inSpec(fill func(s *Spec, n int64)) func(int64) error {
	return func(n int64) error {
		s := Spec{Template: "t"}.WithDefaults()
		fill(&s, n)
		return s.Validate()
	}
}

func inNetwork(fill func(d *NetworkDef, n int64)) func(int64) error {
	return func(n int64) error {
		d := NetworkDef{Name: "lan", Driver: DriverBridged}
		fill(&d, n)
		return d.Validate()
	}
}

func inRebalance(fill func(r *Rebalance, n int64)) probes {
	return probes{func(n int64) error {
		r := Rebalance{Mode: RebalanceAuto, Threshold: 80, Budget: 1}
		fill(&r, n)
		return r.Validate()
	}}
}

// numbersOf sets the parameters with these flags.
func numbersOf(flags ...string) (all probes) {
	for _, flag := range flags {
		all = append(all, inSpec(func(s *Spec, n int64) {
			for _, p := range params {
				if p.Flag == flag {
					if err := json.Unmarshal(fmt.Append(nil, n), p.Value(s).Addr().Interface()); err != nil {
						s.Template = "" // the field cannot hold it
					}
				}
			}
		}))
	}
	return all
}

func xs(n int64) string { return strings.Repeat("x", int(n)) }

func lengthOf(checks ...func(string) error) (all probes) {
	for _, check := range checks {
		all = append(all, func(n int64) error { return check(xs(n)) })
	}
	return all
}

func TestRangesOfParameters(t *testing.T) {
	volume := func(layout Layout) func(int64) error {
		return inSpec(func(s *Spec, n int64) {
			s.Volumes = []Volume{{Name: "v", Layout: layout, MountPoint: "/v", Bytes: uint64(n)}}
		})
	}
	tryAll(t, map[string]probes{
		"CTID":                            {func(n int64) error { return ValidateCTID(fmt.Sprint(n)) }},
		"`--cpus`, in thousandths":        numbersOf("cpus"),
		"`--cpulimit`":                    numbersOf("cpulimit"),
		"`--cpuunits`":                    numbersOf("cpuunits"),
		"`--numproc`":                     numbersOf("numproc"),
		"`--diskinodes` or `--bootorder`": numbersOf("diskinodes", "bootorder"),
		"`--ioprio`":                      numbersOf("ioprio"),
		"`--iopslimit`":                   numbersOf("iopslimit"),
		"`--rate`, in bits per second":    numbersOf("rate"),
		"`--ha-priority`":                 numbersOf("ha-priority"),

		"`--replica-interval` or `--max-data-loss`":                             numbersOf("replica-interval", "max-data-loss"),
		"`--ram`, `--swap`, `--diskspace`, `--iolimit` or the size of a volume": append(numbersOf("ram", "swap", "diskspace", "iolimit"), volume(LayoutDir)),
		"such a size with `--layout image`":                                     {volume(LayoutImage), inSpec(func(s *Spec, n int64) { s.Layout, s.Resources.DiskBytes = LayoutImage, uint64(n) })},
		"number of a CPU in `--cpumask`":                                        {inSpec(func(s *Spec, n int64) { s.CPUMask = fmt.Sprint("0-", n) })},
		"size of `--cpumask`":                                                   {inSpec(func(s *Spec, n int64) { s.CPUMask = strings.Repeat("0", int(n)) })},

		"`--vlan`":               {inNetwork(func(d *NetworkDef, n int64) { d.VLAN = int(n) })},
		"`--vni`":                {inNetwork(func(d *NetworkDef, n int64) { d.Driver, d.VNI = DriverVXLAN, int(n) })},
		"`--mtu`":                {inNetwork(func(d *NetworkDef, n int64) { d.VLAN, d.MTU = 1, int(n) })},
		"`--nodes` of a network": {inNetwork(func(d *NetworkDef, n int64) { d.VLAN, d.Nodes = 1, numbered(n, "n%d") })},

		"`--parallel` of an evacuation, and `--in` or `--out` of `job limits`": {func(n int64) error { return MaintenanceOptions{Parallel: int(n)}.Validate() }},
		"`--reason`":                {func(n int64) error { return MaintenanceOptions{Reason: xs(n)}.Validate() }},
		"`cooldown` of rebalancing": inRebalance(func(r *Rebalance, n int64) { r.Cooldown = time.Duration(n) }),
		"`downtime` of rebalancing": inRebalance(func(r *Rebalance, n int64) { r.Downtime = time.Duration(n) }),
		"`budget` of rebalancing":   inRebalance(func(r *Rebalance, n int64) { r.Budget = int(n) }),
	})
}

func TestLengthsOfNames(t *testing.T) {
	labels := func(n int64) string { return strings.Repeat("x.", int(n-1)/2) + xs(2-n%2) }
	tryAll(t, map[string]probes{
		"name of a container, node, user, template, network, storage, volume, snapshot, repository, pool, group or target": append(
			lengthOf(ValidateName, ValidateNodeName, ValidateUserName, ValidateTemplateName, ValidateVolumeName, ValidateRepository, ValidatePool, ValidateNotifyTarget,
				func(name string) error { return ValidateSnapshot(name, "") }),
			inNetwork(func(d *NetworkDef, n int64) { d.VLAN, d.Name = 1, xs(n) }),
			inSpec(func(s *Spec, n int64) { s.Storage = xs(n) }),
			inSpec(func(s *Spec, n int64) { s.Rules.Spread = []string{xs(n)} })),
		"key or value of a label": lengthOf(func(key string) error { return ValidateLabel(key, "x") }, func(value string) error { return ValidateLabel("x", value) }),
		"operation key":           lengthOf(ValidateOpKey),
		"host name":               {inSpec(func(s *Spec, n int64) { s.Hostname = labels(n) })},
		"search domain":           {inSpec(func(s *Spec, n int64) { s.Net.Search = []string{labels(n)} })},
		"name of a bridge or an uplink": {
			inSpec(func(s *Spec, n int64) { s.Net.Bridge = xs(n) }),
			inNetwork(func(d *NetworkDef, n int64) { d.VLAN, d.Uplink = 1, xs(n) })},
		"description of a container": {inSpec(func(s *Spec, n int64) { s.Description = xs(n) })},
		"path of a mount point, a bind mount or a device": {
			func(n int64) error { return ValidateMountPoint("/" + xs(n-1)) },
			inSpec(func(s *Spec, n int64) { s.Binds = []Bind{{Source: "/" + xs(n-1), MountPoint: "/b"}} }),
			inSpec(func(s *Spec, n int64) { s.Devices = []string{"/dev/" + xs(n-5)} })},
	})
}

func TestLimitOfCertificates(t *testing.T) {
	limittest.Try(t, "certificates of a user", func(_ *testing.T, n int64) error {
		var u User
		for _, serial := range numbered(n, "%d") {
			u = u.WithCertificate(UserCertificate{Serial: serial}, time.Time{})
		}
		if !u.Has("1") {
			return errors.New("the first no longer counts")
		}
		return nil
	})
}
