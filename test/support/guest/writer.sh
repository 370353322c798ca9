#!/bin/bash
# An application in a pod: short transactions without end, by libpq's variables. It prints when one has begun, and when its commit is acknowledged.
transaction='BEGIN;
INSERT INTO ledger DEFAULT VALUES RETURNING id \gset
\echo began :id
SELECT pg_sleep(0.5) \gset
COMMIT;
\echo committed :id
\! sleep 0.3'
while sleep 1; do
  while echo "$transaction"; do :; done | psql -Xq -v ON_ERROR_STOP=1
done
