package cluster

import (
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"
)

// InvalidError says what of a request can't be taken, why, and what to do about it. Nothing was changed.
type InvalidError struct {
	What string // the field, by the name that the operator knows
	Got  string // the value as given
	Why  string
	Do   string
}

func (e *InvalidError) Error() string {
	return fmt.Sprintf("%s %s: %s; %s", e.What, strconv.Quote(clip(e.Got)), e.Why, e.Do)
}

// clip keeps an absurdly long value from filling the operator's screen.
func clip(s string) string {
	if r := []rune(s); len(r) > 80 {
		return string(r[:77]) + "..."
	}
	return s
}

// Bounds of what a container may ask for. The upper ones are there to catch typing errors and arithmetic overflow, not to limit.
const (
	MinCTID     = 101 // below are the numbers that OpenVZ keeps for itself
	MaxCTID     = 1<<31 - 1
	MinMemory   = 4 << 20 // bytes
	MinDisk     = 1 << 20 // bytes
	MaxBytes    = 1 << 50 // bytes
	MaxCPUMilli = 1 << 22 // thousandths of a CPU: 4194 CPUs
	MaxCPUUnits = 500000  // as in OpenVZ
	MaxNumProc  = 1 << 22 // the kernel's pid_max
	MinNumProc  = 8
	maxAddrs    = 64
	maxArgs     = 256
	maxArgBytes = 4096
)

// Defaults of a container's spec: what [Spec.WithDefaults] fills in.
const (
	DefaultMemory   = 512 << 20 // bytes
	DefaultDisk     = 2 << 30   // bytes
	DefaultCPUMilli = 1000
)

var (
	nameRE     = lazyRegexp(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	templateRE = lazyRegexp(`^[a-z0-9]([a-z0-9._-]{0,61}[a-z0-9])?$`)
	hostnameRE = lazyRegexp(`^[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?(\.[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?)*$`)
	ifnameRE   = lazyRegexp(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,14}$`)
	opKeyRE    = lazyRegexp(`^[a-zA-Z0-9._:-]{1,128}$`)
)

const nameRule = "use 1 to 63 of a-z, 0-9 and '-', with a letter or digit at both ends"

// AllDigits tells whether name is meant as a CTID and not as a name.
func AllDigits(name string) bool {
	return name != "" && strings.Trim(name, "0123456789") == ""
}

// ValidateCTID checks a CTID as given by an operator.
func ValidateCTID(ctid string) error {
	n, err := strconv.ParseUint(ctid, 10, 64)
	if err != nil || n < MinCTID || n > MaxCTID || strconv.FormatUint(n, 10) != ctid {
		return &InvalidError{"CTID", ctid, "not a container number", fmt.Sprintf("use a number from %d to %d, without leading zeros", MinCTID, MaxCTID)}
	}
	return nil
}

// ValidateName checks the name of a container.
func ValidateName(name string) error {
	if AllDigits(name) {
		return &InvalidError{"name", name, "a name of digits only would be taken for a CTID", "put a letter into it"}
	}
	if !nameRE().MatchString(name) {
		return &InvalidError{"name", name, "not a container name", nameRule}
	}
	return nil
}

// ValidateNodeName checks the name of a node.
func ValidateNodeName(name string) error {
	if !nameRE().MatchString(name) {
		return &InvalidError{"node", name, "not a node name", nameRule}
	}
	return nil
}

// ValidateTemplateName checks the name of a template.
func ValidateTemplateName(name string) error {
	if !templateRE().MatchString(name) || strings.Contains(name, "..") {
		return &InvalidError{"template", name, "not a template name", "use 1 to 63 of a-z, 0-9, '.', '_' and '-', with a letter or digit at both ends"}
	}
	return nil
}

// ValidateOpKey checks a client's operation key.
func ValidateOpKey(key string) error {
	if !opKeyRE().MatchString(key) {
		return &InvalidError{"operation key", key, "every change needs a key of 1 to 128 of a-z, A-Z, 0-9 and '._:-'", "send a fresh UUID"}
	}
	return nil
}

// WithDefaults returns the spec with what was left out filled in.
func (s Spec) WithDefaults() Spec {
	for _, p := range params {
		if p.Initial != 0 && !p.IsSet(&s) {
			p.Value(&s).SetUint(p.Initial)
		}
	}
	return s
}

// Validate checks everything in the spec that can be checked without knowing the cluster. The error is an [InvalidError].
func (s Spec) Validate() error {
	for _, p := range params {
		if !p.Required && p.Initial == 0 && !p.IsSet(&s) {
			continue
		}
		err := checkRange(p, &s)
		if err == nil && p.check != nil {
			err = p.check(p, &s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ValidateNew applies the rules that are younger than their parameters to the values in which s differs from old. [Spec.Validate] lacks
// them, so that a container which was stored before can still be changed, cloned and restored.
func (s Spec) ValidateNew(old Spec) error {
	for _, p := range params {
		if p.checkNew != nil && p.Differs(&s, &old) {
			if err := p.checkNew(p, &s); err != nil {
				return err
			}
		}
	}
	return nil
}

// check validates one parameter of a spec.
type check func(Param, *Spec) error

var unitWords = map[string]string{UnitBytes: " bytes", UnitByteRate: " bytes per second", UnitBitRate: " bits per second",
	UnitOpRate: " operations per second", UnitMilliCPU: " thousandths of a CPU", UnitPercent: " per cent of one CPU"}

func checkRange(p Param, s *Spec) error {
	if p.Kind != ParamNumber {
		return nil
	}
	v := reflect.Indirect(p.Value(s))
	if n := v.Convert(reflect.TypeFor[uint64]()).Uint(); n < p.Min || n > p.Max { // a negative one becomes too large
		return &InvalidError{p.Flag, fmt.Sprint(v), fmt.Sprintf("out of range: %d to %d%s", p.Min, p.Max, unitWords[p.Unit]), "for example --" + p.Flag + " " + p.Example}
	}
	return nil
}

func checkTemplate(_ Param, s *Spec) error {
	if s.Template == "" {
		return &InvalidError{"template", "", "none given", "name one (--ostemplate NAME; 'template list' shows them)"}
	}
	return ValidateTemplateName(s.Template)
}

func checkDescription(p Param, s *Spec) error {
	const limit = 1024
	if len(s.Description) > limit || !utf8.ValidString(s.Description) {
		return &InvalidError{p.Flag, s.Description, fmt.Sprintf("longer than %d bytes, or not UTF-8", limit), "shorten or convert it"}
	}
	return nil
}

func checkHostname(_ Param, s *Spec) error {
	if s.Hostname != "" && (len(s.Hostname) > 64 || !hostnameRE().MatchString(s.Hostname)) {
		return &InvalidError{"hostname", s.Hostname, "not a host name", "use labels of a-z, A-Z, 0-9 and '-', joined by dots, at most 64 characters"}
	}
	return nil
}

func checkNetwork(_ Param, s *Spec) error { return s.Net.Validate() }
func checkRules(_ Param, s *Spec) error   { return s.Rules.validate() }
func checkHA(_ Param, s *Spec) error      { return s.validateHA() }
func checkInit(_ Param, s *Spec) error    { return validateInit(s.Init) }

// InitSystemd is the value of [Spec.InitSystem] for systemd.
const InitSystemd = "systemd"

func checkInitSystem(p Param, s *Spec) error {
	if s.InitSystem != InitSystemd {
		return &InvalidError{p.Flag, s.InitSystem, "unknown", "use systemd or auto"}
	}
	return nil
}

// checkZones keeps text out of the guest's files: to the parser, all that follows a % is a zone.
func checkZones(p Param, s *Spec) error {
	addresses := s.Net.Nameserver
	if p.Field == FieldGateway {
		addresses = []string{s.Net.Gateway}
	}
	for _, a := range addresses {
		if _, zone, has := strings.Cut(a, "%"); has && !ifnameRE().MatchString(zone) {
			return &InvalidError{p.Flag, a, "its zone is not the name of an interface", "for example fe80::1%eth0"}
		}
	}
	return nil
}

func checkNesting(p Param, s *Spec) error {
	if s.Privileged {
		return &InvalidError{p.Flag, "yes", "it needs a user namespace, and a privileged container has none", "leave out --privileged"}
	}
	return nil
}

// Validate checks the network part of a spec.
func (n Network) Validate() error {
	if n.Bridge != "" && !ifnameRE().MatchString(n.Bridge) {
		return &InvalidError{"bridge", n.Bridge, "not the name of a network interface", "give the name that 'ip link' shows, or none for the node's default"}
	}
	if err := n.validateInterfaces(); err != nil {
		return err
	}
	if n.Gateway != "" {
		gateway, err := netip.ParseAddr(n.Gateway)
		if err != nil {
			return &InvalidError{"gateway", n.Gateway, "not an address", "for example 10.0.0.1"}
		}
		if gateway.Is4() && n.All()[0].DHCP() {
			return &InvalidError{"gateway", n.Gateway, "with --ipadd dhcp the DHCP server names the gateway", "give --gateway inherit"}
		}
	}
	for _, a := range n.Nameserver {
		if _, err := netip.ParseAddr(a); err != nil || strings.ContainsAny(a, "\r\n") { // a zone may be any text
			return &InvalidError{"nameserver", a, "not an address", "for example 10.0.0.1"}
		}
	}
	if len(n.Nameserver) > 8 {
		return &InvalidError{"nameserver", strconv.Itoa(len(n.Nameserver)), "more than 8", "give fewer"}
	}
	return nil
}

// validateInit checks the argv of pid 1.
func validateInit(argv []string) error {
	if len(argv) > maxArgs {
		return &InvalidError{"init", strconv.Itoa(len(argv)), fmt.Sprintf("more than %d arguments", maxArgs), "give fewer"}
	}
	for i, a := range argv {
		if len(a) > maxArgBytes || strings.ContainsRune(a, 0) {
			return &InvalidError{"init", a, fmt.Sprintf("an argument longer than %d bytes or with a NUL byte", maxArgBytes), "shorten it"}
		}
		if i == 0 && !strings.HasPrefix(a, "/") {
			return &InvalidError{"init", a, "not an absolute path", "for example /sbin/init"}
		}
	}
	return nil
}

// lazyRegexp compiles at the first use. The agent's program starts twice for each container, and counted repetitions compile slowly.
func lazyRegexp(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
