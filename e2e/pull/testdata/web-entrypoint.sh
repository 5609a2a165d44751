#!/bin/sh
set -eu
export PGHOST="$DB_HOST" PGPASSWORD="$DB_PASSWORD"
until psql -qc 'create table if not exists hits (id serial, path text)'; do sleep 0.2; done
echo "release $(cat release) starts" >/dev/stdout
exec "$@"
