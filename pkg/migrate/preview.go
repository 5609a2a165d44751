package migrate

import "context"

// Previewer is an optional interface of both engines. It lets the target do part of a restore before the freeze. An error only makes the freeze longer.
type Previewer interface {
	// Preview describes the running container at the source. It may be empty.
	Preview(ctx context.Context, a Attempt) ([]byte, error)
	// Expect gives that to the target, after Prepare. The container may have changed since, so Restore must check what was made from it.
	Expect(ctx context.Context, a Attempt, preview []byte) error
}

func (s *Source) preview(ctx context.Context) []byte {
	f, ok := optional[Previewer](s.cfg.Engine)
	if !ok || !s.live() {
		return nil
	}
	preview, err := f.Preview(ctx, s.attempt)
	if err != nil {
		s.log.Warn("the target gets no preview", "err", err)
		return nil
	}
	return preview
}

func (t *Target) expect(ctx context.Context) {
	f, ok := optional[Previewer](t.cfg.Engine)
	if preview := t.preview.Load(); ok && preview != nil && len(*preview) > 0 {
		if err := f.Expect(ctx, t.attempt, *preview); err != nil {
			t.log.Warn("the preview is not used", "err", err)
		}
	}
}
