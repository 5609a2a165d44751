//go:build !amd64

package cpuid

func xsaveSize() uint32 { return 0 }
