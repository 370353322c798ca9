/** The trial of a host's storage, on real directories. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stanzaArchiveCommands } from "../../../../src/cluster/backup/archive-setting.ts";
import { archiveLocationOf } from "../../../../src/cluster/site/archive-location.ts";
import { testStorage } from "../../../../src/supervisor/site/test-storage.ts";
import type { SupervisorRequest } from "../../../../src/supervisor/socket/protocol.ts";
import { statePaths } from "../../../../src/supervisor/state-directory.ts";
import { realClock } from "../../../support/postgres/postgres-clock.ts";
import { wording } from "../../../support/wording/wording.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-trial-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));
const made = (name: string) => {
  mkdirSync(join(root, name));
  return join(root, name);
};
const paths = statePaths(made("data"));
mkdirSync(paths.stateDirectory);
const copyTo = (directory: string) => `test ! -f ${directory}/%f && cp %p ${directory}/%f`;

type Request = SupervisorRequest<"try-storage">;
const run = (step: Request["step"], archiveCommand: string, more: Partial<Request> = {}) =>
  testStorage(
    { paths, clock: realClock },
    { kind: "try-storage", step, ids: ["a"], nonce: "one", archiveCommand, tool: null, system: "7", ...more },
  );

test("the file of a trial is found on the same storage only, by its contents, and then removed", async () => {
  const [own, other, alias] = [made("own"), made("other"), join(root, "alias")];
  symlinkSync(own, alias);
  expect(await run("write", copyTo(own))).toMatchObject({ archive: { state: "ready" }, hasFile: true });
  expect(await run("seek", copyTo(alias))).toEqual({ hasFile: true });
  expect(await run("seek", copyTo(other))).toEqual({ hasFile: false });
  expect(await run("seek", copyTo(alias), { nonce: "two" })).toEqual({ hasFile: false });
  await run("remove", "");
  expect(readdirSync(own)).toEqual([]);
});

test("a directory that is missing, or has another cluster's WAL, gets no file", async () => {
  expect((await run("write", copyTo(join(root, "missing")))).archive?.state).toBe("lacking");
  const foreign = made("foreign");
  const segment = Buffer.alloc(64);
  segment.writeBigUInt64LE(8n, 24);
  segment.writeUInt32LE(segment.length, 32);
  writeFileSync(join(foreign, "000000010000000000000001"), segment);
  expect((await run("write", copyTo(foreign))).archive?.why).toContain(wording("wal-of-another-cluster"));
  expect(readdirSync(foreign)).toHaveLength(1);
  expect((await run("write", copyTo(foreign), { system: "8" })).archive?.state).toBe("ready");
});

test("a command of one's own is never run, nor quoted, and never called ready", async () => {
  const ran = join(root, "ran");
  expect((await run("write", `touch ${ran} %p`)).archive?.state).toBe("untried");
  expect(readdirSync(root)).not.toContain("ran");
  expect((await run("write", "no-such-archiver %p")).archive).toEqual({
    state: "lacking",
    why: expect.stringContaining("no-such-archiver"),
  });
  expect(JSON.stringify(await run("write", "KEY=hidden wal-g wal-push %p"))).not.toContain("hidden");
});

test("a missing pgBackRest and a missing directory for backups are found", async () => {
  expect((await run("write", "/no/pgbackrest --stanza=s archive-push %p")).archive?.why).toContain(
    wording("could-not-be-started"),
  );
  const toolIn = (directory: string) =>
    ({ tool: { kind: "pg_basebackup", directory, walDirectory: null } }) as const;
  expect((await run("write", "", toolIn(join(root, "missing")))).backups?.state).toBe("lacking");
  const backups = made("backups");
  expect(await run("write", "", toolIn(backups))).toEqual({
    backups: { state: "ready", why: expect.any(String) },
  });
  expect(readdirSync(backups)).toEqual([]);
});

test.each([
  ["pgbackrest --stanza=s archive-push %p", "s"],
  [
    stanzaArchiveCommands("s", { program: "/opt/my tools/pgbackrest", configFile: "/etc/a b.conf" })
      .archive_command,
    "s",
  ],
  ["pgbackrest --stanza=s --repo1-path=/elsewhere archive-push %p", null],
  ["pgbackrest --stanza=s archive-push %p && cp %p /second", null],
  ["sudo pgbackrest --stanza=s archive-push %p", null],
  ["pgbackrest --stanza=$S archive-push %p", null],
])("the stanza of %s is %p", (command, stanza) => {
  const place = archiveLocationOf(command);
  expect(place?.kind === "pgbackrest" ? place.stanza : null).toBe(stanza);
});
