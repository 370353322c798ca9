/**
 * A read-mostly load on a table that is larger than a host's memory. The writes go to another table. If they changed the pages that are read,
 * replay would warm a standby in the long run, and an evicted standby would be colder than a real one.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { BENCH_USER } from "../failover/writers.ts";

export const TABLE_MB = 480;
/** Each part contains the one before it. The first fits into `shared_buffers`, the second only into the host's memory, the third into neither. */
export const SKEW = [
  { percent: 80, mb: 48 },
  { percent: 15, mb: 144 },
  { percent: 5, mb: TABLE_MB },
] as const;
export const THINK_MS = 10;
export const ROWS_PER_READ = 10;
export const WRITE_PERCENT = 5;

/** Neighbouring rows are equally hot, as those of one customer or one day are. A run is 8 pages of 7 rows. */
const ROWS_PER_RUN = 56;
const RUNS_PER_MB = 16;
const RUNS = TABLE_MB * RUNS_PER_MB;
/** It has no factor in common with `RUNS`, so multiplying by it scatters the hot runs over the whole table. */
const STRIDE = 4_747;

const [HOT, WARM] = SKEW;

/** Rows that are copied frozen are never written again for their hint bits. */
export const MAKE_TABLE = `
  create table items (id int not null, body text not null default repeat('x', 1000));
  copy items (id) from program 'seq 0 ${RUNS * ROWS_PER_RUN - 1}' (freeze);
  alter table items add primary key (id);
  grant select on items to ${BENCH_USER};
  create function some_item() returns int volatile language plpgsql as $$
    declare
      draw float := 100 * random();
      mb int := case when draw < ${HOT.percent} then ${HOT.mb} when draw < ${HOT.percent + WARM.percent} then ${WARM.mb} else ${TABLE_MB} end;
      run int := floor(random() * mb * ${RUNS_PER_MB})::int * ${STRIDE} % ${RUNS};
    begin
      return run * ${ROWS_PER_RUN} + floor(random() * ${ROWS_PER_RUN});
    end $$`;

/** One look-up in the index for each row, in random order. */
export function readRows(count: number): string {
  const drawn = `select some_item() as wanted from generate_series(1, ${count})`;
  return `select count((select body from items where id = wanted)) from (${drawn}) as drawn`;
}

/** Writes the scripts into `directory`. @returns pgbench's options for them; the one that writes is the first. */
export function skewedScripts(directory: string): readonly string[] {
  const scripts = [
    ["write", WRITE_PERCENT, "insert into pgbench_history (aid, mtime) values (some_item(), now())"],
    ["read", 100 - WRITE_PERCENT, readRows(ROWS_PER_READ)],
  ] as const;
  const files = scripts.map(([name, weight, statement]) => {
    const file = join(directory, `${name}.sql`);
    // pgbench logs the end of a script, so the pause comes first.
    writeFileSync(file, `\\sleep ${THINK_MS} ms\n${statement};\n`);
    return `--file=${file}@${weight}`;
  });
  return ["--protocol=prepared", ...files];
}
