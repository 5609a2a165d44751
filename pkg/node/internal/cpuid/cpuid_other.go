//go:build !amd64

package cpuid

func xsaveSize() uint32 { return 0 }

func components() uint64 { return 0 }

func words() (map[string]uint32, error) { return nil, nil }
