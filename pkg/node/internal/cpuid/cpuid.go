// Package cpuid reads CPU properties that /proc/cpuinfo does not show.
package cpuid

// XSaveSize is the size in bytes of the register state that the kernel has enabled (CPUID leaf 0xD); 0 on other architectures than amd64.
func XSaveSize() uint32 { return xsaveSize() }

// Components are those of the XSAVE area that the kernel has enabled (XCR0), a bit each.
func Components() uint64 { return components() }

// Words returns the value of cluster.Features.CPUID, from each CPU that this process may run on; nil on other architectures than amd64.
func Words() (map[string]uint32, error) { return words() }
