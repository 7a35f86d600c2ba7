#!/bin/sh
# Wrote these files in format 2. Their secrets belong to no real cluster. Usage: write.sh PATH_TO_TIDINGS
set -eu
here=$(cd "$(dirname "$0")" && pwd) work=$(mktemp -d)
cd "$work"
"$1" init -servers=127.0.0.1 -cert-days=3000 cluster
cp cluster/127.0.0.1.bundle "$here/first.bundle"
echo "[\"$("$1" keygen)\"]" >keyring
"$1" init -offline -replace-ca=install -replace-tokens -keyring-file=keyring cluster
"$1" init -offline -renew-https cluster
"$1" setup -dir=host cluster/client.bundle
cp cluster/cluster.json cluster/client.bundle host/data/installed.json "$here"
sed -n '/^access {/,/^}/p' host/config/00-cluster.hcl | grep -v ' hash ' >"$here/access.txt"
rm -r "$work"
