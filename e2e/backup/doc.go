// Package backup tests backups, clones, snapshots and suspension on real hosts, with PostgreSQL, Redis, systemd and restic.
package backup
