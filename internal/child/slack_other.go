//go:build !linux

package child

func withSlack(start func() error) error { return start() }
