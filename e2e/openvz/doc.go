// Package openvz runs what users of OpenVZ type, and imports what they have, on a real cluster.
package openvz
