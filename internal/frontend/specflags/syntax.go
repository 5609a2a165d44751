package specflags

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const yesNo = "yes|no"

// syntax is how the command line writes a parameter.
type syntax struct {
	arg, hint string // for the help
	set       func(string) error
	edits     bool // it adds to a list instead of setting the field
}

// unit is how the command line writes a number.
type unit struct {
	arg, hint string
	parse     func(string) (uint64, error)
	format    func(uint64) string
}

func unitOf(p cluster.Param) unit {
	digits := func(n uint64) string { return fmt.Sprint(n) }
	switch p.Unit {
	case cluster.UnitBytes:
		return unit{"SIZE", "B K M G T, plain numbers are bytes", pair(size(cli.Byte)), cluster.FormatSize}
	case cluster.UnitByteRate:
		return unit{"SIZE", "plain numbers are MiB, as in vzctl", size(cli.MiB), cluster.FormatSize}
	case cluster.UnitBitRate:
		return unit{"RATE", "", cluster.ParseRate, cluster.FormatRate}
	case cluster.UnitMilliCPU:
		return unit{"N", "up to three decimals", cli.ParseThousandths, cli.FormatThousandths}
	case cluster.UnitPercent:
		return unit{"PERCENT", "", func(v string) (uint64, error) { return cli.ParseCount(strings.TrimSuffix(v, "%")) }, func(n uint64) string { return digits(n) + "%" }}
	case cluster.UnitCount:
		return unit{"N", "", pair(cli.ParseCount), digits}
	}
	return unit{"N", "", cli.ParseCount, digits}
}

// completed fills in what follows from the parameter's kind and unit.
func (x syntax) completed(p cluster.Param, spec *cluster.Spec) syntax {
	to := p.Value(spec)
	plain := syntax{arg: "NAME"}
	switch p.Kind {
	case cluster.ParamText:
		plain.set = func(v string) error { to.SetString(v); return NonEmpty(v) }
	case cluster.ParamList, cluster.ParamSet: // given anew as a whole
		if plain.set = appendTo(to.Addr().Interface().(*[]string), word); !x.edits {
			plain.hint = "can be repeated"
		}
	case cluster.ParamDuration:
		plain = syntax{arg: "DURATION", set: into(to.Addr().Interface().(*time.Duration), ParseDuration)}
	case cluster.ParamSwitch:
		plain = syntax{arg: yesNo, set: into(to.Addr().Interface().(*bool), func(v string) (bool, error) { return parseSwitch(cmp.Or(p.Arg, yesNo), v) })}
	case cluster.ParamNumber:
		u := unitOf(p)
		plain = syntax{arg: u.arg, hint: u.hint, set: func(v string) error {
			n, err := u.parse(v)
			to.Set(reflect.ValueOf(n).Convert(to.Type()))
			return err
		}}
	}
	if x.arg, x.hint = cmp.Or(p.Arg, plain.arg), cmp.Or(x.hint, plain.hint); x.set == nil {
		x.set = plain.set
	}
	return x
}

// syntaxes has, by field, what does not follow from a parameter's row.
func (s *Flags) syntaxes() map[string]syntax {
	spec := &s.Spec
	return map[string]syntax{
		"template":                  {hint: "'template list' shows them", set: func(v string) error { spec.Template = v; return nil }},
		"storage":                   {hint: "'node show' lists each node's"},
		cluster.FieldDisk:           {hint: "plain numbers are KiB, as in vzctl; of barrier:limit the limit counts", set: into(&spec.Resources.DiskBytes, pair(size(cli.KiB)))},
		cluster.FieldSwap:           {hint: "plain numbers are bytes; or unlimited", set: into(&spec.SwapBytes, orUnlimited(cluster.MaxBytes, pair(size(cli.Byte))))},
		cluster.FieldNumProc:        {hint: "or unlimited", set: into(&spec.NumProc, orUnlimited(cluster.MaxNumProc, pair(cli.ParseCount)))},
		cluster.FieldNetwork:        {hint: "'network list' shows them; default: the node's bridge", set: s.network},
		cluster.FieldGateway:        {set: into(&spec.Net.Gateway, parseIP)},
		cluster.FieldNameserver:     {set: each(appendTo(&spec.Net.Nameserver, parseIP))},
		cluster.FieldSearch:         {set: each(appendTo(&spec.Net.Search, word))},
		cluster.FieldUserData:       {set: s.userData},
		cluster.FieldDescription:    {set: func(v string) error { spec.Description = v; return nil }},
		cluster.FieldInit:           {hint: "split at blanks", set: func(v string) error { spec.Init = strings.Fields(v); return NonEmpty(strings.TrimSpace(v)) }},
		cluster.FieldEntrypoint:     {set: appendTo(&spec.Entrypoint, anyWord)},
		cluster.FieldCommand:        {set: appendTo(&spec.Command, anyWord)},
		cluster.FieldEnv:            {edits: true, set: s.env, hint: "without a value it has that of this shell"},
		cluster.FieldAddresses:      {edits: true, set: s.ipadd},
		cluster.FieldBinds:          {edits: true, set: add(&s.Attach.binds, cluster.ParseBind)},
		cluster.FieldDevices:        {edits: true, set: add(&s.Attach.devices, cluster.ParseDevice)},
		cluster.FieldTags:           {edits: true, set: each(add(&s.Attach.tags, func(v string) (string, error) { return v, cluster.ValidateTag(v) }))},
		cluster.FieldSecurityGroups: {set: each(appendTo(&spec.Net.SecurityGroups, word))},
		cluster.FieldInterfaces: {edits: true, set: add(&s.Netif, cluster.ParseInterface),
			hint: "the keys are network, mac and any number of ip; one that exists is replaced"},
		cluster.FieldVolumes: {edits: true, set: add(&s.Attach.Volumes, func(v string) (cluster.Volume, error) { return cluster.ParseVolume(v, cluster.Volume{}) }),
			hint: "the keys are mp=DIR, size=SIZE, layout=dir|image, storage=NAME|local, backup=no; of one that exists, the given keys change"},
		cluster.FieldFallback: {set: func(v string) error {
			spec.Fallback = cluster.Fallback(v)
			return errors.Join(NonEmpty(v), spec.Fallback.Validate())
		}},
		cluster.FieldRestart: {set: func(v string) error {
			spec.Restart = cluster.RestartPolicy(v)
			return errors.Join(NonEmpty(v), spec.Restart.Validate())
		}},
		cluster.FieldLayout: {hint: "a new one gets the cluster's (default: see 'layout')", set: func(v string) error {
			if spec.Layout = cluster.Layout(v); v == "" || spec.Layout.Validate() != nil {
				return errors.New("not dir or image")
			}
			return nil
		}},
		cluster.FieldCPUMask: {set: func(v string) error {
			if spec.CPUMask = strings.ReplaceAll(v, " ", ""); v == Unlimited {
				spec.CPUMask = ""
			}
			return NonEmpty(strings.TrimSpace(v))
		}},
		cluster.FieldIOPrio: {set: func(v string) error {
			n, err := cli.ParseCount(v)
			if spec.IOPrio = new(int(min(n, 1<<20))); n == cluster.DefaultIOPrio {
				spec.IOPrio = nil
			}
			return err
		}},
	}
}

func into[T any](to *T, parse func(string) (T, error)) func(string) error {
	return func(v string) (err error) { *to, err = parse(v); return err }
}

func appendTo(list *[]string, parse func(string) (string, error)) func(string) error {
	return func(v string) (err error) {
		if v, err = parse(v); err == nil {
			*list = append(*list, v)
		}
		return err
	}
}

// each takes several values in one.
func each(set func(string) error) func(string) error {
	return func(v string) error {
		for _, one := range SplitList(v) {
			if err := set(one); err != nil {
				return err
			}
		}
		return NonEmpty(strings.Join(SplitList(v), ""))
	}
}

func word(v string) (string, error) { return v, NonEmpty(v) }

// parseSwitch reads one of the words ON|OFF.
func parseSwitch(words, v string) (bool, error) {
	on, off, _ := strings.Cut(words, "|")
	if on == "yes" || off == "yes" {
		yes, err := cli.ParseYesNo(v)
		return yes == (on == "yes"), err
	}
	if v != on && v != off {
		return false, fmt.Errorf("not %s or %s", on, off)
	}
	return v == on, nil
}

func size(plain uint64) func(string) (uint64, error) {
	return func(v string) (uint64, error) { return cli.ParseSize(v, plain) }
}

// pair also reads barrier:limit, of which the limit counts.
func pair(parse func(string) (uint64, error)) func(string) (uint64, error) {
	return func(v string) (uint64, error) { return cli.ParsePair(v, parse) }
}

func isUnlimited(v string) bool { return v == Unlimited || strings.HasSuffix(v, ":"+Unlimited) }

func orUnlimited(highest uint64, parse func(string) (uint64, error)) func(string) (uint64, error) {
	return func(v string) (uint64, error) {
		if isUnlimited(v) {
			return highest, nil
		}
		return parse(v)
	}
}
