// Package guests tests stock Debian guests with systemd, and Debian's services in them, on a lab of real hosts. It needs root.
package guests
