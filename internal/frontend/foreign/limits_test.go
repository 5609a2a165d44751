package foreign

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitsOfSettings(t *testing.T) {
	limittest.Try(t, "options of a setting of Proxmox", func(_ *testing.T, n int64) error {
		options := make([]string, n)
		for i := range options {
			options[i] = fmt.Sprintf("o%d=1", i)
		}
		return eachOption(Setting{Value: strings.Join(options, ",")}, "", func(string, Setting) error { return nil })
	})
	limittest.Try(t, "lines of a file of Proxmox's firewall", func(_ *testing.T, n int64) error {
		_, err := parseFirewallFile([]byte(strings.Repeat("[RULES]\n", int(n))))
		return err
	})
	limittest.Try(t, "ranges of an ID map", func(_ *testing.T, n int64) (err error) {
		var m IDMap
		for i := int64(0); i < n && err == nil; i++ {
			err = m.add([]string{"u", "g"}[i%2], fmt.Sprint(i/2), fmt.Sprint(100000+i), "1")
		}
		return err
	})
}
