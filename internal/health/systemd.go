package health

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// checkSystemd is the default check. As root systemctl needs no D-Bus daemon.
func (g *guest) checkSystemd(ctx context.Context, known string) (found result, _ error) {
	out, err := g.run(ctx, "systemctl", "systemctl", "show", "--property=SystemState")
	if err != nil {
		return found, err
	}
	switch state := strings.TrimPrefix(strings.TrimSpace(string(out.kept)), "SystemState="); state {
	case "initializing", "starting":
		return found, errors.New("systemd had not finished booting")
	case "running", "degraded":
	default:
		return found, fmt.Errorf("systemd was in the state %s", abridge(state))
	}
	if out, err = g.run(ctx, "systemctl", "systemctl", "list-units", "--state=failed,auto-restart", "--plain", "--full", "--no-legend", "--no-pager"); err != nil {
		return found, err
	}
	failed := unitNames(string(out.kept))
	if bytes.Contains(out.kept, []byte("auto-restart")) && !out.cut { // one that fails slowly enough is restarted for ever; one that succeeds may be too
		results, err := g.run(ctx, "systemctl", append([]string{"systemctl", "show", "--property=Result", "--value", "--"}, failed...)...)
		if err != nil {
			return found, err
		}
		for i, result := range slices.Backward(strings.Fields(string(results.kept))) {
			if result == "success" && i < len(failed) {
				failed = slices.Delete(failed, i, i+1)
			}
		}
	}
	if found.failedUnits = strings.Join(failed, " "); out.cut || len(found.failedUnits) > MaxFailedUnits {
		return result{}, errors.New("too many units had failed to compare them")
	}
	before := strings.Fields(known)
	if failed = slices.DeleteFunc(failed, func(unit string) bool { return slices.Contains(before, unit) }); len(failed) > 0 {
		found.newlyFailed = fmt.Sprintf("%d unit(s) newly failed: %s", len(failed), abridge(strings.Join(failed, " ")))
	}
	return found, nil
}

// unitNames reads the first column of systemctl list-units. Some versions put a mark before it. The names are printable ASCII.
func unitNames(list string) (names []string) {
	for line := range strings.Lines(list) {
		words := strings.FieldsFunc(line, func(r rune) bool { return r <= ' ' || r > '~' || r == '*' })
		if len(words) > 0 {
			names = append(names, words[0])
		}
	}
	return names
}
