import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../../src/base/log.ts";
import { UNCONFIGURED_SETTINGS } from "../../../src/postgres/adopt/planned-settings.ts";
import { markDataDirectory } from "../../../src/postgres/data-directory.ts";
import { Watchdog } from "../../../src/supervisor/failover/watchdog.ts";
import { hostTime } from "../../../src/supervisor/process/host-time.ts";
import { SelectedInstallation } from "../../../src/supervisor/programs.ts";
import { PromotionRecord } from "../../../src/supervisor/safety/promotion-record.ts";
import {
  createStateDirectory,
  type StatePaths,
  statePaths,
} from "../../../src/supervisor/state-directory.ts";
import { Supervisor } from "../../../src/supervisor/supervisor.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { CLUSTER_ID } from "../../support/postgres/postgres-farm.ts";
import { STARTED_WITH } from "../../support/supervisor-report.ts";
import { wording } from "../../support/wording/wording.ts";

let root: string;
let paths: StatePaths;
let told: string[];
const tell = (event: string, fields: Readonly<Record<string, unknown>> = {}): void => {
  told.push(`${event} ${fields["message"] ?? ""}`);
};
const log: Log = { error: tell, warn: tell, info: tell, debug: tell };

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "guacamole-damaged-"));
  paths = statePaths(join(root, "data"));
  createStateDirectory(paths, "us");
  told = [];
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

function begin(): Supervisor {
  return new Supervisor({
    paths,
    startedWith: STARTED_WITH,
    rehearsalCommand: [],
    installation: new SelectedInstallation({ binDirectory: join(root, "bin"), version: "15.1", major: 15 }),
    release: "of the tests",
    superuserSystemUsers: ["postgres"],
    clock: realClock,
    log,
    onEvent: () => undefined,
    mainThread: { disks: () => [], onServer: () => undefined, onLease: () => undefined },
    hostTime: hostTime(),
    watchdog: new Watchdog({
      mode: "off",
      open: () => {
        throw new Error("there is no device");
      },
      nowMs: () => realClock.nowMs(),
      log,
    }),
    memberGuard: null,
  });
}

/** What a power cut leaves of a file that was not synced, and a full disk of a new one. */
const DAMAGES = [
  ["zeros", "\0".repeat(40)],
  ["nothing", ""],
] as const;

describe.each(DAMAGES)("a file that holds %s", (_name, contents) => {
  test.each([
    "promotionFile",
    "programFile",
    "leaseFile",
    "settingsFile",
    "accessFile",
    "breakGlassFile",
    "rewindMarkFile",
    "cloneMarkFile",
  ] as const)("does not prevent a start, and is named in the log (%s)", async (name) => {
    writeFileSync(paths[name], contents);
    const supervisor = begin();
    const response = await supervisor.handle({ kind: "look" });
    await supervisor.close();
    expect(response.ok).toBe(true);
    expect(told.filter((line) => line.startsWith(`supervisor.file.damaged ${paths[name]}`))).toHaveLength(1);
  });

  test("prevents a start if it held pledges, and is named", () => {
    writeFileSync(paths.promisesFile, contents);
    expect(begin).toThrow(wording("fencing-state-is-damaged-it-contains-promises", paths.promisesFile));
  });

  test.each(["rewindMarkFile", "cloneMarkFile"] as const)(
    "makes the data be cloned again (%s)",
    async (name) => {
      mkdirSync(paths.dataDirectory);
      markDataDirectory(paths.dataDirectory, CLUSTER_ID);
      writeFileSync(paths[name], contents);
      for (const life of [1, 2]) {
        const supervisor = begin();
        const response = await supervisor.handle({ kind: "look" });
        await supervisor.close();
        expect({ life, needsClone: response.ok ? response.look.needsClone : null }).toEqual({
          life,
          needsClone: expect.stringContaining(paths[name]),
        });
      }
    },
  );

  test("leaves the configured pg_hba.conf rules in force", async () => {
    const access = { revision: 7, hba: ["host all former all reject"], identMaps: [] };
    const settings = { ...UNCONFIGURED_SETTINGS, access };
    writeFileSync(paths.settingsFile, JSON.stringify({ settings, epoch: 1 }));
    writeFileSync(paths.accessFile, contents);
    await begin().close();
    expect(readFileSync(paths.hbaFile, "utf8")).toEndWith("\n\nhost all former all reject\n");
  });

  test("counts a running server as told to promote, and no later one (F2)", () => {
    writeFileSync(paths.promotionFile, contents);
    const running = { pid: 7, startedAtMs: 1, startTicks: 70 };
    for (const found of [running, null]) {
      const mark = new PromotionRecord(paths.promotionFile, found, log);
      expect(mark.isOn(running)).toBe(true);
      expect(mark.isOn({ ...running, startTicks: 71 })).toBe(false);
    }
    writeFileSync(paths.promotionFile, contents);
    expect(new PromotionRecord(paths.promotionFile, null, log).isOn(running)).toBe(false);
    expect(existsSync(paths.promotionFile)).toBe(false);
  });
});
