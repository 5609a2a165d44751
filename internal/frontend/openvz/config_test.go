package openvz

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

const sampleConfig = `# Configuration file
HOSTNAME="web.example.test"
IP_ADDRESS="10.0.0.5 10.0.0.6/24"
PHYSPAGES="0:256M"
DESCRIPTION="a # b $(reboot)"
`

func TestConfigsAsPeopleSaveThem(t *testing.T) {
	want := Config{"HOSTNAME": "web.example.test", "IP_ADDRESS": "10.0.0.5 10.0.0.6/24", "PHYSPAGES": "0:256M", "DESCRIPTION": "a # b $(reboot)"}
	var wide strings.Builder
	for _, u := range utf16.Encode([]rune("\ufeff" + sampleConfig)) {
		wide.Write([]byte{byte(u), byte(u >> 8)})
	}
	replaced := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(sampleConfig) }
	for what, text := range map[string]string{
		"clean":          sampleConfig,
		"CRLF":           replaced("\n", "\r\n"),
		"BOM":            "\ufeff" + sampleConfig[strings.Index(sampleConfig, "HOST"):],
		"UTF-16":         wide.String(),
		"single quotes":  replaced(`"`, "'"),
		"no quotes":      replaced(`"0:256M"`, "0:256M", `"10.0.0.5 10.0.0.6/24"`, "10.0.0.5 10.0.0.6/24  "),
		"comments":       replaced("\"\n", "\"\t# it's \"so\"\n\n  # more\n"),
		"blanks":         replaced("=", " = ", "\n", " \n\t"),
		"export":         replaced("HOSTNAME", "export HOSTNAME", "M\"\n", "M\";\n"),
		"no last LF":     strings.TrimSpace(sampleConfig),
		"overridden":     "PHYSPAGES=1\n" + sampleConfig,
		"continued line": replaced("5 10", "5 \\\n10", "$", `\$`),
	} {
		if got, err := ParseConfig(strings.NewReader(text)); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: %q, %v", what, got, err)
		}
	}
}

func TestBadConfigs(t *testing.T) {
	for text, want := range map[string]string{
		"":                               "no parameters",
		"A=1\n\nB=\"open\nC=\"x\"\n":     "line 3: B: the closing",
		"A=1\n. /etc/passwd\n":           "line 2",
		"A=1\x00":                        "not a text",
		strings.Repeat("#\n", MaxConfig): "256 KiB",
	} {
		if _, err := ParseConfig(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: %v, want %q", text, err, want)
		}
	}
}

func TestSettings(t *testing.T) {
	for _, c := range []struct {
		config        Config
		flags, listed string
	}{
		{Config{"PHYSPAGES": "0:65536", "SWAPPAGES": "0:1G", "PRIVVMPAGES": "unlimited"}, "--ram=65536P --swap=1G", ""},
		{Config{"PHYSPAGES": "0:9223372036854775807", "PRIVVMPAGES": "65536:69632", "SWAPPAGES": "0:unlimited"}, "--ram=69632P", "PRIVVMPAGES"},
		{Config{"DISKSPACE": "1048576:1153024", "IOLIMIT": "10485760", "QUOTATIME": "0", "CPUS": "0"}, "--diskspace=1153024 --iolimit=10485760B", ""},
		{Config{"NETIF": "ifname=eth0,bridge=vmbr0,mac=00:18:51:00:00:01", "NUMFILE": "9312:9312", "WHATEVER": "x", "DEVNODES": ""}, "--bridge=vmbr0", "NETIF NUMFILE WHATEVER"},
		{Config{"DESCRIPTION": "two%20words%0A", "VE_LAYOUT": "ploop"}, "--description=two words --layout=image", ""},
	} {
		var flags, listed []string
		for _, s := range c.config.Settings() {
			if flags = append(flags, s.Flags...); s.Reason != "" {
				listed = append(listed, s.Parameter)
			}
		}
		if strings.Join(flags, " ") != c.flags || !slices.Equal(listed, strings.Fields(c.listed)) {
			t.Errorf("%v: %q, and %q without an equivalent", c.config, flags, listed)
		}
	}
}

func FuzzParseConfig(f *testing.F) {
	f.Add(sampleConfig)
	f.Add("A='x\\\nB=\"\\")
	f.Fuzz(func(t *testing.T, text string) {
		c, _ := ParseConfig(strings.NewReader(text))
		for _, s := range c.Settings() {
			for _, flag := range s.Flags {
				if !strings.HasPrefix(flag, "--") || !strings.Contains(flag, "=") {
					t.Errorf("%s gives %q", s.Parameter, flag)
				}
			}
		}
	})
}

func TestLatin1Description(t *testing.T) {
	for _, value := range []string{"Caf\xe9", "Caf%E9", "Café"} {
		c, err := ParseConfig(strings.NewReader("DESCRIPTION=\"" + value + "\"\n"))
		if err != nil || c.Settings()[0].Flags[0] != "--description=Café" {
			t.Errorf("%q: %q, %v", value, c, err)
		}
	}
}

func TestLimitOfConfigs(t *testing.T) {
	limittest.Try(t, "size of a configuration of OpenVZ", func(_ *testing.T, n int64) error {
		_, err := ParseConfig(strings.NewReader("A=1\n" + strings.Repeat("#", int(n)-4)))
		return err
	})
}
