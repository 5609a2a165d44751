package move

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
)

func TestOnlyLastingFailuresAreRemembered(t *testing.T) {
	for _, c := range []struct {
		log, advice string
		remembered  bool
	}{
		{log: "Error (criu/files-ext.c:94): Can't dump file 3 of that type", remembered: true},
		{log: "Error (criu/image.c:600): No space left on device"},
		{log: "Error (criu/sk-netlink.c:77): netlink: The socket has data to read", advice: "try again"},
	} {
		err := classified(t.Context(), fmt.Errorf("%w: %s", criu.ErrFailed, c.log))
		if errors.As(err, new(*migrate.UncarriedError)) != c.remembered || !errors.Is(err, criu.ErrFailed) || !strings.Contains(err.Error(), c.advice) {
			t.Errorf("%#v: %v", c, err)
		}
	}
}
