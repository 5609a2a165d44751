// Package sim runs whole clusters in one process and in virtual time: the masters, agents, store and migrations of the product over connections in
// memory, with fake hosts under them, inside a bubble of testing/synctest. No root is needed, and a minute takes some milliseconds.
//
//	world.go      a World: hosts, their processes, and what is done to them      network: net.go, conn.go      process: process.go
//	machine.go    a host that outlives its agent: disk, tasks, power             masterlog.go: a master's end of the log
//	engine.go     the container runtime of such a host; moves.go: migrations; late.go: memory after a post-copy     guard.go, storage.go: high availability
//	truth.go      what runs where, from the fake kernels: two copies, or a workload that goes back, are noticed at that very instant
//	replica.go    replicas and kept copies of such a host; history.go notices a failover that loses too much, and a newer copy that is deleted
//	gateway.go    an overlay's gateway in those kernels: two that answer are noticed likewise
//	tasks.go      snapshots, rollbacks, suspension and backups; vault.go: their repository; inventory.go: the records on a disk
//	disasters.go  faults that last; lineage.go notices writes whose last copy is deleted; rescue.go looks for a way out by commands
//	checks.go     what has to hold when everything is over
//	script.go     the language of the scenarios; scenario.go runs one
//
// # Real and not
//
// Real are pkg/master, pkg/node, pkg/store, pkg/migrate with its journals and its transfer of real files, gRPC and TLS. Not real are the containers
// (a number that grows, made durable in a file of the root before anybody sees it), the guard, and agreement among the masters (memlog). A loss of power
// leaves half a record at the end of each journal; what was synced before is never lost.
//
// # The same again
//
// Nobody can seed Go's scheduler. So nothing may depend on it: what is sent arrives after a time that follows from the seed, the link and the moment,
// however many writes it was made of, and so does how long everything else takes. Hardly two things then happen at one instant, and those that do
// are made not to matter. Two runs of a seed agree to the nanosecond, and a test compares them.
//
// # Scenarios
//
// A file in testdata has a sentence on what it shows, a script, and the log of what came of it, which `go test ./e2e/sim -update` writes. Hosts are
// m1, m2, ... with a master and n1, n2, ... with an agent; "leader" is the one whose master leads.
//
//	cluster masters=3 nodes=4 shared     what there is; shared: a storage that all nodes reach; overlay: a network with its gateway on n1
//	gateway n2 [force] | connect         an operator moves that gateway; a connection is made through it
//	terminate n1 | shut-down n1          its agent ends in order; its host does
//	run web on n1 [ha]                   before the log begins: the container runs
//	run web on n1 [ha] replica           with a replica, after "cluster replicas"; replicate web to n3; failover web
//	create|start|stop|destroy web ...    as an operator does; migrate web to n2 [restart]
//	crash n1 5s                          its process is killed, and started again after 5 s; outage: the host loses its power
//	kill, power-off, boot n1             the same by hand
//	pause, resume n1                     the process stands still; nap n1 1h: the host has slept
//	cut n1 n2 | cut n1 -> n2 | heal      "masters" are all of them
//	slow n1 n2 300ms                     each way takes so much longer
//	twice n1 masters | once n1 masters   messages come twice, and the second time behind later ones: twice.go
//	clock leader 1h                      its wall clock is set an hour ahead: clock.go
//	depose | halt | elect m2             another leader; none; this one
//	at n1 source.freeze.before: ...      once, when n1 comes to a failpoint (vznode --list-failpoints); "fail WHY" has it return an error
//	after 5s: ...                        wait 5s; settle: until nothing is left to do
//
// At the end every fault is over, and everything must come to rest with one copy of each container, nothing left behind, and a clean `verify`.
//
// After "cluster tasks" nothing is destroyed, and at the end commands must instead get each container to run of which a whole copy is left.
// There is more to say then. "@web" is the node of web.
//
//	snapshot web a [memory]              also rollback and delete-snapshot
//	backup web                           with --keep-last 1; also restore-backup, suspend, cancel, drop-kept, and set-ha web yes
//	lose-host n1 | remove n1             it never returns; 'node remove --force'
//	lose-disk n1 | late-disk n1 30s      it boots with an empty disk; without one
//	save-masters | restore-masters       a snapshot of the store
//	rescue web                           an operator starts it, or else takes any of its copies
//	take web from found                  'failover --from --host-is-off'
//
// The phases of the recovery table (recovery_test.go) are those of a migration, cut where something becomes durable: planned and copying are
// Prepare and Copy; arming, dumping and shipping are Switch; ready is the moment of the commit; committed and releasing are Committed.
package sim
