# shellcheck shell=bash disable=SC2154 # the globals of world.sh
extension
workload triage
export HOME=$PWD
unset PGPASSFILE
(umask 077 && cat "$passwords" >.pgpass && printf '%s\n' '*:*:*:region_north:change-me' '*:*:*:north_creator:change-me-too' >>.pgpass)
fed model export triage model.safetensors
as_admin -c 'CREATE DATABASE north'
as_admin -d north -c 'SET client_min_messages = warning' -c 'CREATE EXTENSION federated CASCADE'
