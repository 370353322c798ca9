/** A newer PostgreSQL is installed beside the one whose data is there, as by an upgrade of the host's distribution. */

import { expect, test } from "bun:test";
import { delimiter } from "node:path";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { epoch, PostgresFarm } from "../support/postgres/postgres-farm.ts";
import { allMajors } from "../support/postgres/postgres-majors.ts";

const [older, newer] = allMajors();

test.skipIf(newer === undefined)(
  "a server starts with the programs of its data, not with newer ones (needs two major versions)",
  async () => {
    if (older === undefined || newer === undefined) throw new Error("there are not two majors");
    const farm = await PostgresFarm.create(older);
    const { PATH = "" } = process.env;
    try {
      const m1 = await farm.addPrimary("m1");
      await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      await m1.endSupervisor("SIGTERM");
      process.env["PATH"] = [older.binDirectory, PATH].join(delimiter);
      await m1.supervise(undefined, newer.binDirectory);
      await m1.ask({ kind: "start", epoch: epoch(1) });
      await m1.probed("standby");
      expect((await m1.look()).postgresVersion).toBe(older.version);
    } finally {
      process.env["PATH"] = PATH;
      await farm.remove();
    }
  },
);
