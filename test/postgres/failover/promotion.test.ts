/** A promotion takes time: what if the reign ends meanwhile, or the supervisor? */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import type { TimelineEpoch } from "../../../src/cluster/safety/timelines.ts";
import { processTitle } from "../../../src/supervisor/process/process-table.ts";
import {
  allPostgresIn,
  directoryId,
  type OwnProcess,
  signalOwnProcess,
} from "../../../src/system/own-processes.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const NONE: readonly TimelineEpoch[] = [];

/** The process that replays WAL, and that a promotion waits for. */
function startupProcess({ paths }: TestServer): OwnProcess {
  const directory = directoryId(paths.dataDirectory);
  if (directory === null) throw new Error(`there is no ${paths.dataDirectory}`);
  const found = allPostgresIn(directory).find(({ pid }) => processTitle(pid)?.includes("startup"));
  if (found === undefined) throw new Error("no startup process");
  return found;
}

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      m1 = await farm.add("m1");
      const options = { encoding: "UTF8", locale: "C.UTF-8", walSegmentMb: 4 };
      await m1.ask({ kind: "initdb", clusterId: CLUSTER_ID, options });
      await farm.installCertificates(m1);
      await m1.ask({ kind: "configure", epoch: epoch(1), timelines: NONE, settings: m1.settings() });
    });

    afterAll(() => farm.remove());

    test("the next supervisor knows which server was told to promote, and a pledge stops it before it accepts writes (F5)", async () => {
      await m1.ask({ kind: "start", epoch: epoch(1) });
      await m1.probed("standby");
      expect((await m1.look()).postmaster?.isPromoted).toBe(false);
      // It replays for long: the promotion does not come true.
      signalOwnProcess(startupProcess(m1), "SIGSTOP");
      await m1.ask({ kind: "promote", epoch: epoch(1), timelines: NONE, needsLease: false });
      expect((await m1.look()).postmaster?.isPromoted).toBe(true);

      await m1.endSupervisor("SIGKILL");
      await m1.supervise();
      expect((await m1.look()).postmaster?.isPromoted).toBe(true);

      // What it writes once it is open would count as of the reign that it follows (F2).
      const upstream = { host: "127.0.0.1", port: 1 };
      const follow = { ...m1.settings(), upstream };
      const request = { kind: "configure", epoch: epoch(2), timelines: NONE, settings: follow } as const;
      expect(await m1.refusal(request)).toBe("running");
      expect((await m1.look()).promises.walEpoch).toBe(epoch(1));

      const pledged = await m1.ask({ kind: "pledge", epoch: epoch(1) });
      expect(pledged.promises.pledgedEpoch).toBe(epoch(1));
      expect(pledged.postmaster).toBeNull();
      expect((await m1.look()).hasStandbySignal).toBe(true);
    });

    test("a standby that was not told to promote keeps running after a pledge, and its next start is another instance", async () => {
      const settings = m1.settings();
      await m1.ask({ kind: "configure", epoch: epoch(2), timelines: NONE, settings });
      await m1.ask({ kind: "start", epoch: epoch(2) });
      await m1.probed("standby");
      const before = await m1.look();
      expect(before.postmaster?.isPromoted).toBe(false);
      const pledged = await m1.ask({ kind: "pledge", epoch: epoch(2) });
      expect(pledged.postmaster?.pid).toBe(before.postmaster?.pid ?? 0);
    });

    test("a server that was promoted already is stopped by a pledge too", async () => {
      await m1.ask({ kind: "promote", epoch: epoch(3), timelines: NONE, needsLease: false });
      await m1.probed("primary");
      const pledged = await m1.ask({ kind: "pledge", epoch: epoch(3) });
      expect(pledged.postmaster).toBeNull();
      await until("SQL is not answered", async () => {
        return (await m1.probe.readStatus(1_000)).kind === "starting" ? true : null;
      });
    });

    test("data that was promoted, died and is promoted again is not taken for a restored backup", async () => {
      const [of, promote] = [
        { epoch: epoch(4) },
        { kind: "promote", timelines: NONE, needsLease: false },
      ] as const;
      await m1.ask({ kind: "configure", ...of, timelines: NONE, settings: m1.settings() });
      await m1.ask({ kind: "start", ...of });
      await m1.probed("standby");
      await m1.ask({ ...promote, ...of });
      await m1.probed("primary");
      process.kill(await m1.postmasterPid(), "SIGKILL");
      await until("it has ended", async () => ((await m1.look()).postmaster === null ? true : null));
      await m1.ask({ kind: "start", ...of });
      await until("the standby is noted", async () => {
        await m1.look();
        const noted = JSON.parse(readFileSync(m1.paths.notedDataFile, "utf8"));
        return noted.walEpoch === epoch(4) && !noted.isPrimary ? true : null;
      });
      await m1.ask({ ...promote, ...of });
      await m1.probed("primary");

      await m1.endSupervisor("SIGKILL");
      await m1.supervise();
      expect((await m1.look()).foundRestore).toBeUndefined();
    });
  },
);
