// Vzbenchrootfs measures the copying of root file systems between two agents, and beside it in the same run, over the same links of a lab,
// what an admin would take: rsync -aHAXS --numeric-ids to a daemon, without encryption. Ours is encrypted and authenticated by both sides.
//
//	cold      a Debian root, and 100,000 small files, to an empty directory: once as fast as the machine can, once over 1 Gbit/s
//	changed   10 of the 100,000 files change: our last round, for which a container stands still, beside rsync's second pass
//	sparse    1 % of a sparse file of 4 GiB changes: bytes on the wire, and time
//
// Both take turns, and in turns go first, so that what else the machine does hits both. Each figure is the median of the runs; a speed is the
// median of the quotients within each run. It is that of copies which are on the target's disk (rsync: sync -f afterwards), but for the last
// round: there a container goes on as soon as its files are there, and a sync follows. CPU is the processor time of both ends, which says
// more than the clock when the machine is busy. At the end of each case both copies are compared with the original in every respect.
//
// The programs at both ends are this one, as "vzbenchrootfs send" and "vzbenchrootfs serve".
package main
