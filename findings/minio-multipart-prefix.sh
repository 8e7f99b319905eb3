#!/bin/sh
# MinIO 2025-01-20: ListMultipartUploads takes its prefix for an exact key. An upload of "dir/file" is listed without a prefix and
# with the prefix "dir/file", but not with "dir/". S3 defines the parameter as a prefix, so a program that aborts the abandoned
# uploads in its folder finds none, and gets no error. Needs micromamba and curl 7.75 or newer.
#
# Seen: "1 0 1" below. Exits with code 1 when that has changed.
set -eu
folder=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill -9 "$server"; rm -rf "$folder"' EXIT
cd "$folder"
micromamba create -q -y -p "$folder/env" -c conda-forge minio-server=2025.01.20.14.49.07 > /dev/null
port=$(node -e 'const s = net.createServer().listen(0, () => { console.log(`${s.address().port}`); s.close(); })')
MINIO_ROOT_USER=example MINIO_ROOT_PASSWORD=example-secret MINIO_BROWSER=off MINIO_UPDATE=off \
  env/bin/minio server --address "127.0.0.1:$port" --certs-dir certs data > /dev/null 2>&1 &
server=$!
s3() {
  curl -sf --noproxy '*' --retry 30 --retry-delay 1 --retry-connrefused --aws-sigv4 aws:amz:us-east-1:s3 -u example:example-secret \
    -X "$1" "http://127.0.0.1:$port/bucket$2"
}
s3 PUT ''
s3 POST '/dir/file?uploads=' > /dev/null
counts=
for prefix in '' dir%2F dir%2Ffile; do
  s3 GET "?prefix=$prefix&uploads=" > list.xml
  counts="$counts $(grep -c '<Upload>' list.xml || true)"
done
echo "uploads with the prefixes '', 'dir/' and 'dir/file':$counts"
[ "$counts" = ' 1 0 1' ]
