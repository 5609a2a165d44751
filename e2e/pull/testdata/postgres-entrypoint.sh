#!/bin/bash
# Like that of the official image: it begins as root, makes the database at the first start, and then becomes the server.
set -eu
[[ $1 == postgres ]] || exec "$@"
if [[ $(id -u) == 0 ]]; then
	mkdir -p /run/postgresql
	chown -R postgres: "$PGDATA" /run/postgresql
	chmod 700 "$PGDATA"
	exec setpriv --reuid postgres --regid postgres --init-groups "$0" "$@"
fi
if [[ ! -s $PGDATA/PG_VERSION ]]; then
	[[ -n ${POSTGRES_PASSWORD-} ]] || {
		echo 'Error: POSTGRES_PASSWORD is not set' >/dev/stderr
		exit 1
	}
	initdb --no-sync --auth-host=scram-sha-256 --auth-local=trust --pwfile=<(echo "$POSTGRES_PASSWORD")
	echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
	printf '%s\n' "listen_addresses = '*'" 'jit = off' >>"$PGDATA/postgresql.conf"
fi
exec "$@"
