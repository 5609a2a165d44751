// Package archives sends small archives that ask for much memory, time or room to daemons that have little of each.
package archives
