// Package unpack turns a template's tar, plain or compressed, into a container's root directory, with all metadata and with owners shifted
// into the container's range of ids.
//
// The archive is not trusted. Names and link targets with ".." or a leading slash are refused, no symlink of the archive leads out of the
// directory, and nothing is written through a symlink in the last place of a name. Device nodes that give access to anything are refused.
// Those in a template's dev/ are passed over if they are the usual ones: a container's /dev is made by its host.
package unpack
