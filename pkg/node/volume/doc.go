// Package volume keeps roots of containers on storage that several hosts share, and lets one host at a time have each.
//
//	PATH/storage-id              names the storage: a host that has not mounted it sees none, or another
//	PATH/CTID/root/              the container's root
//	PATH/CTID/owner.EPOCH        who claimed it for that epoch; the highest counts
//	PATH/CTID/record.json        a copy of that node's record, for restored masters
//	PATH/.staging/, .trash/      volumes that are being made or removed
//
// [Storage.Claim] is where the disk itself refuses a second owner: whoever comes with an older epoch than the last claimed one gets an
// [OwnedError], whatever he believes of his lease. An epoch is claimed by link(2), which is atomic on network file systems too, so two
// hosts can't both have claimed one. A claim keeps out who comes later; it does not stop processes of an older owner that still run: those
// are stopped by pkg/node/guard before anybody may claim.
//
// Only what shows its change to every other host when it returns is used: link, rename, unlink, and files that are written before they get
// their name.
package volume
