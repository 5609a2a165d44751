package failpoint

// The steps that are named in the code. The names of others are made of what they do: see [Journal], [Order] and [Phase].
const (
	SourceRound   Step = "source.round" // one of files, while the container runs
	SourceArm     Step = "source.arm"
	SourceFreeze  Step = "source.freeze"
	SourceHalt    Step = "source.halt" // instead of freeze and dump, if the container's processes don't move
	SourceDump    Step = "source.dump"
	SourceFinal   Step = "source.final" // the last round, beside the dump
	SourceShip    Step = "source.ship"
	SourceBlock   Step = "source.block" // one of the images; an error damages it
	SourceThaw    Step = "source.thaw"
	SourceForward Step = "source.forward"
	SourceDestroy Step = "source.destroy"

	TargetReserve Step = "target.reserve"
	TargetArm     Step = "target.arm"
	TargetRestore Step = "target.restore"
	TargetSync    Step = "target.sync" // of the files, beside the restore
	TargetRelease Step = "target.release"
	TargetDiscard Step = "target.discard"

	AgentTerm   Step = "agent.term" // a leader's, before it is obeyed
	AgentForget Step = "agent.forget"

	// What some steps of a migration and some orders are made of, in the runtime.

	HostRecord   Step = "host.record" // of a copy: for which epoch it is held
	HostClaim    Step = "host.claim"  // of a disk on shared storage
	HostWatch    Step = "host.watch"  // an error: this kernel is too old to tell what changes in memory
	HostFence    Step = "host.fence"  // frames for the container are held
	HostFreeze   Step = "host.freeze"
	HostUnplug   Step = "host.unplug"
	HostThaw     Step = "host.thaw"
	HostLive     Step = "host.live" // a root comes into its place
	HostPlug     Step = "host.plug"
	HostRun      Step = "host.run" // the first instruction here
	HostAnnounce Step = "host.announce"
	HostAdopt    Step = "host.adopt" // restored tasks, which run, become known as a container
	HostKill     Step = "host.kill"
	HostRetire   Step = "host.retire"  // a root leaves its place
	HostFill     Step = "host.fill"    // of a process's memory, while it runs; by a process of its own
	HostCapture  Step = "host.capture" // the last round of a backup or snapshot, under the freeze
	HostArchive  Step = "host.archive" // an archive of a snapshot or suspension gets its name
	HostResume   Step = "host.resume"  // a suspended container's memory archive is used up

	// A round of replication: at the owner, where it also has the steps HostFreeze and HostCapture, and at the replica's node.

	ReplicaSend     Step = "host.replica.send"  // while the container runs
	ReplicaShip     Step = "host.replica.ship"  // what was read under the freeze
	ReplicaApply    Step = "host.replica.apply" // one batch
	ReplicaSync     Step = "host.replica.sync"
	ReplicaCommit   Step = "host.replica.commit"
	ReplicaRollback Step = "host.replica.rollback" // of one volume

	// Transactions of the masters' leader.

	LeaderNote     Step = "leader.note"     // what the sides of a migration report
	LeaderFailover Step = "leader.failover" // a container is given to another node
	LeaderCreate   Step = "leader.create"
	LeaderCall     Step = "leader.call" // any other order of an operator
)
