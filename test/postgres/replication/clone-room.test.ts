/** A clone where there is no room for two copies of the data. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { mountRefusal } from "../../support/hosts/small-disk.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

/** One copy of a new database and its WAL, and no second one beside it. */
const DISK_MEGABYTES = 160;

const noMount = mountRefusal();
const [installation] = postgresMajors();

describe.skipIf(noMount !== null)(
  `without room for a second copy${noMount === null ? "" : ` (${noMount})`}`,
  () => {
    let farm: PostgresFarm;
    let m1: TestServer;
    let m2: TestServer;

    const anew = {
      kind: "clone",
      clusterId: CLUSTER_ID,
      epoch: epoch(1),
      timelines: [],
      replace: "an operation said so",
    } as const;

    beforeAll(async () => {
      if (installation === undefined) throw new Error("there is a PostgreSQL to test with");
      farm = await PostgresFarm.create(installation);
      [m1, m2] = await Promise.all([farm.addPrimary("m1"), farm.add("m2", DISK_MEGABYTES)]);
      await m1.probe.provision(WAIT_MS_MAX);
      await farm.installCertificates(m2);
      await m2.ask({ ...anew, source: m1.upstream, replace: null });
    });

    afterAll(() => farm.remove());

    test("data that may hold acknowledged commits is kept, and the reason is reported", async () => {
      const before = (await m2.look()).dataDirectory;
      expect(await m2.refusal({ ...anew, source: m1.upstream })).toBe("unavailable");
      expect((await m2.look()).dataDirectory).toEqual(before);
      expect((await m2.look()).needsClone).toBeNull();
    });

    test("other data is removed first, but only after the source of the clone answers", async () => {
      const mayRemoveFirst = true;
      const nowhere = { host: "127.0.0.1", port: 1 };
      expect(await m2.refusal({ ...anew, source: nowhere, mayRemoveFirst })).toBe("unavailable");
      expect((await m2.look()).needsClone).toBeNull();
      expect(existsSync(join(m2.paths.dataDirectory, "base"))).toBe(true);

      expect(await m2.ask({ ...anew, source: m1.upstream, mayRemoveFirst })).toMatchObject({
        needsClone: null,
      });
      await m2.follow(m1, epoch(1));
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
    });
  },
);
