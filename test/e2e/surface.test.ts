/** Whatever a program was written against at the first release is still there. (Keys of `guacamole.toml`: `config.test.ts`.) */
import { expect, test } from "bun:test";
import { ClusterLife, makeCluster, newestPostgres } from "../support/cluster-life.ts";
import { FIRST_RELEASE, releasedBinary, whyNoHistory } from "../support/released-binary.ts";
import { apiSurface, commandSurface } from "../support/surface.ts";
import { testedBinary } from "../support/tested-binary.ts";

/** Mistakes that were corrected: what was said there was never so. */
const CORRECTED: readonly string[] = [];

async function surfaceOf(binary: string, wanted?: readonly string[]): Promise<ReadonlySet<string>> {
  const life = new ClusterLife(makeCluster(1, newestPostgres(), undefined, binary));
  try {
    await life.form("orders");
    return new Set([
      ...(await commandSurface(binary, wanted)),
      ...(await apiSurface(life.cluster.member("m1"))),
    ]);
  } finally {
    await life.remove();
  }
}

const noHistory = whyNoHistory(FIRST_RELEASE);

test.skipIf(noHistory !== null)(
  `commands, options, routes, fields, values and metrics of release 0.2.0 still exist${noHistory === null ? "" : ` (${noHistory})`}`,
  async () => {
    const first = await surfaceOf(releasedBinary(FIRST_RELEASE));
    const now = await surfaceOf(testedBinary(), [...first]);
    expect(first.size).toBeGreaterThan(5_000);
    expect([...first].filter((line) => !now.has(line) && !CORRECTED.includes(line))).toEqual([]);
  },
);
