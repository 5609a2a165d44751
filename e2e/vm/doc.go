// Package vm tests the product on Debian hosts in QEMU, with their stock kernels, systemd and cgroup v2. Run it with `make test-vm`.
//
// The CPUs are emulated, so no check asserts a time, and all work that does not need a host's kernel is done outside: masters and clients run natively, and
// programs, templates and large containers are put on the disks before the boot.
package vm
