#!/usr/bin/env bash
# image.sh NAME: builds the image of the guard's test payloads from this machine's shells and Debian's or Ubuntu's PostgreSQL.
set -euo pipefail

postgres=$(printf '%s\n' /usr/lib/postgresql/*/bin/postgres | sort -V | tail -1)
[[ -x $postgres ]] || { echo "PostgreSQL is not installed: install the package postgresql" >&2; exit 1; }
home=${postgres%/bin/postgres}
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT

programs=(/bin/{bash,sh,sleep} "$home"/bin/{initdb,postgres,psql} "$home"/lib/{dict_snowball,plpgsql}.so)
mapfile -t libraries < <(ldd "${programs[@]}" | grep -oP '/\S+(?= \(0x)' | sort -u)
cp -L --parents -t "$root" "${programs[@]}" "${libraries[@]}" /usr/share/zoneinfo/UTC
cp -r --parents -t "$root" "${home/lib/share}"
mkdir "$root/etc"
echo 'postgres:x:1000:0::/data:/bin/sh' >"$root/etc/passwd"
chmod -R a+rX "$root"
tar -C "$root" -c . | docker import --change "ENV PATH=/bin:$home/bin TZ=UTC" - "$1"
