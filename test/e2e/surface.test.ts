/** Whatever a program was written against at any release is still there. (Keys of `guacamole.toml`: `released-keys.test.ts`.) */
import { expect, test } from "bun:test";
import { ClusterLife, makeCluster, newestPostgres } from "../support/cluster-life.ts";
import { releasedBinary } from "../support/releases/released-binary.ts";
import { chosenReleases, RELEASES, whyNoHistory } from "../support/releases/releases.ts";
import { apiSurface, commandSurface } from "../support/releases/surface.ts";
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

const noHistory = RELEASES.map(whyNoHistory).find((why) => why !== null) ?? null;

test.skipIf(noHistory !== null).each(chosenReleases(RELEASES))(
  `commands, options, routes, fields, values and metrics of release $version still exist${noHistory === null ? "" : ` (${noHistory})`}`,
  async (release) => {
    const promised = [...(await surfaceOf(releasedBinary(release)))];
    expect(promised.length).toBeGreaterThan(5_000);
    const now = await surfaceOf(testedBinary(), promised);
    expect(promised.filter((line) => !now.has(line) && !CORRECTED.includes(line))).toEqual([]);
  },
);
