// Package switching runs what users of OpenVZ type, and imports what users of OpenVZ, Proxmox, Incus and LXC have, on a real cluster.
package switching
