// Package pull tests template pull against real servers on loopback, which scripts/image-servers.sh provides.
package pull
