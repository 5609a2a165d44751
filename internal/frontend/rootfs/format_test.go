package rootfs

import (
	"context"
	"testing"
	"time"
)

func TestCtrlCEndsTheConverterFirst(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	r := &Root{ctx: ctx, limit: 1 << 20}
	defer r.Close()
	if _, err := r.convert(signature{convert: []string{"sh", "-c", "kill -TERM $$"}}, "image"); err == nil || ctx.Err() == nil {
		t.Errorf("it has returned %v before the interrupt", err)
	}
}
