// Package pull tests template pull and application containers against real servers on loopback, which scripts/image-servers.sh provides.
package pull
