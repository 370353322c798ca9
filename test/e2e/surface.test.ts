/** Whatever a program was written against at the previous release is still there. (Keys of `guacamole.toml`: `released-keys.test.ts`.) */
import { expect, test } from "bun:test";
import { ClusterLife, makeCluster, newestPostgres } from "../support/cluster-life.ts";
import { releasedBinary } from "../support/releases/released-binary.ts";
import { LAST_RELEASE, whyNoHistory } from "../support/releases/releases.ts";
import { apiSurface, commandSurface } from "../support/releases/surface.ts";
import { testedBinary } from "../support/tested-binary.ts";

/** What "Action needed" of the changelog names as gone. */
const REMOVED =
  /^guacamole adopt --complete$|^\w+ \/v1\/cluster\/takeover\b|code = "subscription-unsafe"$|^post \/v1\/form 201\W+advice\b/;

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

const noHistory = whyNoHistory(LAST_RELEASE);

test.skipIf(noHistory !== null)(
  `commands, options, routes, fields, values and metrics of release ${LAST_RELEASE.version} still exist${noHistory === null ? "" : ` (${noHistory})`}`,
  async () => {
    const promised = [...(await surfaceOf(releasedBinary(LAST_RELEASE)))];
    expect(promised.length).toBeGreaterThan(5_000);
    const now = await surfaceOf(testedBinary(), promised);
    expect(promised.filter((line) => !now.has(line) && !REMOVED.test(line))).toEqual([]);
  },
);
