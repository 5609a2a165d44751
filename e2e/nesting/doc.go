// Package nesting tests Debian's Docker, podman, OpenVPN and sshfs in stock guests, on a lab of real hosts. It needs root.
package nesting
