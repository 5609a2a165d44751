package beside

import (
	"errors"
	"io"
	"testing"
)

func TestAlternate(t *testing.T) {
	order := ""
	work := func(steps string, err error) func(func()) error {
		return func(yield func()) error {
			for _, step := range steps {
				order += string(step)
				yield()
			}
			return err
		}
	}
	if err := alternate(work("abcd", nil), work("12", io.EOF)); order != "a1b2cd" || !errors.Is(err, io.EOF) {
		t.Errorf("%s, %v", order, err)
	}
}
