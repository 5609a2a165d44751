// Package container is the container runtime of a node: it implements [node.Runtime] on libcontainer, CRIU and netlink, and is the
// one place that needs root. It carries out the orders for a container's life, and wires the packages of pkg/node/internal that own the rest.
//
// # A copy on the disk
//
// All paths are under [Config.DataDir] (/vz) and [Config.RunDir] (/run/vzcluster, gone after a boot):
//
//	private/CTID                     the root, owned by ids shifted by Container.IDBase
//	private/.volumes/CTID/NAME       a further volume
//	private/.images/                 the images that roots of that layout are links into: see package storage
//	private/.staging/CTID.ATTEMPT/   a copy that is being made: root/, volumes/ and record.json
//	private/.former/CTID.ATTEMPT/    files that an aborted migration had brought: no copy, and kept for the next attempt for a while
//	private/.retired/CTID.EPOCH/     a dead copy that is being removed
//	private/.replicas/, .kept/       standby copies: see package standby
//	conf/CTID.json                   the durable [Record]: epoch, generations, the container as last ordered
//	private/.tasks/CTID.ID/          scratch space of a backup, snapshot or suspension
//	snapshots/CTID/                  archives of snapshots, and the memory of a suspended container
//	lib/tasks/CTID.json              the journal of its latest task
//	lib/displaced/CTID.json          the record of a root that was missing, in case its disk returns
//	root/CTID                        where the root is mounted while the container runs
//	log/CTID/console.log             what init wrote to /dev/console
//	log/CTID/counters.json           peaks and fail counts
//	.reserve/                        room for records on a full disk: see package durable
//	run: enter/CTID/root             where a container that is being started or restored finds its root
//	run: runc/CTID                   libcontainer's state
//	run: dev/CTID/{dev,shm,mask}     a tmpfs made by the host, bind-mounted as the container's /dev and /dev/shm
package container
