#!/bin/sh
# Runs a temporary node and the common commands once, so that the image contains their compiled code.
set -eu
directory=$(mktemp -d)
http=127.0.0.1:${1:-17700} peer=127.0.0.1:${2:-17701}
quorate serve --name n1 --data-dir "$directory" --listen "$http" --peer-listen "$peer" --initial-cluster "n1=$peer" \
  --space-reserve 0 --log-level warn &
node=$!
trap 'kill $node; wait $node; rm -r "$directory"' EXIT
export QUORATE_ENDPOINTS="http://$http"
attempts=0
until quorate put key value; do
  [ $((attempts += 1)) -lt 60 ]
  sleep 1
done
quorate get key
quorate status
