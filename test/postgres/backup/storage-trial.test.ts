/** The test file by which a standby cluster tries a repository of pgBackRest, and by which the primary site recognizes its own. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { chmodSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { stanzaArchiveCommands } from "../../../src/cluster/backup/archive-setting.ts";
import type { StorageTestResult } from "../../../src/cluster/site/readiness-results.ts";
import { DEBIANS, makeOwned, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { startPgBackRest } from "../../support/backup/own-files.ts";
import { PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";

const ID = "0b1e6f0a-5c1d-4c7e-9a55-3f2d8e7b6a41";

describe.skipIf(PGBACKREST.refusal !== null)("a trial of a stanza (needs pgbackrest)", () => {
  let farm: PostgresFarm;
  let m1: TestServer;
  const place = (...names: readonly string[]) => join(dirname(m1.paths.dataDirectory), ...names);

  /** Writes pgBackRest's file `name.conf`, with options that must not get in the way, and creates the stanza. */
  function configure(name: string, ...repositories: readonly string[]): void {
    const lines = [
      ...["[global]", `lock-path=${place("locks")}`, `spool-path=${place("spool")}`, "log-level-file=off"],
      ...["archive-async=y", "archive-push-queue-max=1GB"],
      ...repositories.flatMap((each, at) =>
        [`path=${place(each)}`, "cipher-type=aes-256-cbc", "cipher-pass=phrase"].map(
          (line) => `repo${at + 1}-${line}`,
        ),
      ),
      ...["[s]", `pg1-path=${place("no-data-yet")}`, ""],
    ];
    writeFileSync(place(`${name}.conf`), lines.join("\n"));
    const options = [
      `--config=${place(`${name}.conf`)}`,
      "--stanza=s",
      `--pg1-path=${m1.paths.dataDirectory}`,
    ];
    m1.runAsOwner(["pgbackrest", ...options, "--no-online", "stanza-create"]);
  }

  async function run(step: "write" | "seek", name: string, nonce: string): Promise<StorageTestResult> {
    const commands = stanzaArchiveCommands("s", { program: "pgbackrest", configFile: place(`${name}.conf`) });
    const request = { step, ids: [ID], nonce, archiveCommand: commands.archive_command, tool: null };
    return (await m1.answer({ kind: "try-storage", ...request })).storageTrial;
  }

  beforeAll(async () => {
    farm = await PostgresFarm.create(DEBIANS as NonNullable<typeof DEBIANS>);
    m1 = await farm.addPrimary("m1");
    for (const each of ["west", "east"]) makeOwned(place(each));
    symlinkSync(place("west"), place("alias"));
    configure("follower", "west");
    configure("apart", "east");
    configure("sharing", "east", "alias");
  });
  afterAll(() => farm.remove());

  test("its file is found in whichever repository is shared, and by its contents", async () => {
    expect(await run("write", "follower", "one")).toMatchObject({
      archive: { state: "ready" },
      hasFile: true,
    });
    expect(await run("seek", "sharing", "one")).toEqual({ hasFile: true, isEncrypted: true });
    expect((await run("seek", "apart", "one")).hasFile).toBe(false);
    expect((await run("seek", "sharing", "two")).hasFile).toBe(false);
  });

  test("the next trial replaces the file, and pgBackRest does not take it for WAL", async () => {
    await run("write", "follower", "two");
    expect((await run("seek", "sharing", "two")).hasFile).toBe(true);
    const trialsIn = (directory: string) =>
      readdirSync(directory, { recursive: true }).filter((name) => name.includes("trial"));
    expect(trialsIn(place("west"))).toHaveLength(1);
    expect(trialsIn(m1.paths.stateDirectory)).toEqual([]);
    const info = startPgBackRest(place("follower.conf"), "--stanza=s", "--output=json", "info");
    expect(JSON.parse(await info.stdout.text())).toMatchObject([{ archive: [{ min: null, max: null }] }]);
    const verify = startPgBackRest(place("follower.conf"), "--stanza=s", "verify");
    expect([await verify.stdout.text(), await verify.exited]).toEqual(["", 0]);
  });

  test("a repository that can only be read does not pass", async () => {
    const archive = place("west", "archive", "s", `${DEBIANS?.major}-1`);
    chmodSync(archive, 0o500);
    expect((await run("write", "follower", "three")).archive).toEqual({
      state: "lacking",
      why: expect.stringContaining("Permission denied"),
    });
  });
});
