/** The control file's bytes say what `pg_controldata` says, in each state of a server. */

import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readControlData } from "../../../src/postgres/control-data.ts";
import { readControlDataCached } from "../../../src/postgres/control-file.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: the program runs once, and again only for a damaged file",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const server = await farm.addPrimary("m1");
      const { dataDirectory, stateDirectory } = server.paths;
      const runs = join(stateDirectory, "runs");
      const script = `#!/bin/sh\nprintf x >>"${runs}"\nexec "${installation.binDirectory}/pg_controldata" "$@"`;
      writeFileSync(join(stateDirectory, "pg_controldata"), script, { mode: 0o755 });
      const expectSame = async (state: string, runCount: number) => {
        const own = await readControlDataCached(stateDirectory, dataDirectory);
        expect(own).toEqual(await readControlData(installation.binDirectory, dataDirectory));
        expect(own).toMatchObject({ value: { state } });
        expect(readFileSync(runs, "utf8")).toHaveLength(runCount);
      };
      const stop = () => server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      server.sql("CHECKPOINT");
      await expectSame("in production", 1);
      await stop();
      await expectSame("shut down", 1);
      await server.ask({ kind: "start", epoch: epoch(1) });
      await server.probed("standby");
      await expectSame("in archive recovery", 1);
      await stop();
      await expectSame("shut down in recovery", 1);
      const file = join(dataDirectory, "global", "pg_control");
      writeFileSync(file, readFileSync(file).fill(0xff, 24, 25).fill(0x7f, 128, 129));
      await expectSame("shut down in recovery", 2);
    } finally {
      await farm.remove();
    }
  },
);
