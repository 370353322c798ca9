/** Two minutes of the soak, for `make test-full`: loads, pauses that must do no harm, and crashes under the worst of loads. */
import { expect, test } from "bun:test";
import { whyNoPgBouncer } from "../support/pooler/pgbouncer.ts";
import { failureOf } from "./failure-of.ts";
import { whyNoSoak } from "./world.ts";

const refusal = whyNoSoak() ?? whyNoPgBouncer();

const DAY = `cluster major=18 archive=no logical=yes tablespace=no two-phase=yes pooler=yes notifications=yes
round
  0 load-catalog-rebuild how=vacuum-behind-reader catalog=pg_class database=postgres seconds=8
  0 load-migration
  0 load-partitions via=pooler
  0 load-large-objects
  0 load-listen
round
  0 load-bulk-copy
  0 load-long-transaction
  0 load-temporary-tables via=pooler
  1 slow-replay on=all seconds=15
  4 outage of=primary seconds=3
round
  0 load-concurrent-index
  0 load-wal-consumers count=3
  2 freeze-disk on=primary disk=both seconds=3
round
  0 load-standby-query
  0 load-unlogged-tables
  2 switchover
round
  0 load-catalog-rebuild how=lock-held catalog=pg_authid seconds=4
  2 kill on=primary part=backend
round
  0 load-savepoints
  0 load-prepared
  3 power-cut hosts=all seconds=0
`;

test.skipIf(refusal !== null)(
  `a production day does no harm${refusal === null ? "" : ` (${refusal})`}`,
  async () => {
    expect(await failureOf(DAY)).toBeNull();
  },
);
