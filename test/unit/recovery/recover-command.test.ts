/** The offline tools on real directories: what they refuse, what they make, and that a group can be begun from it. */

import { describe, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import {
  linkSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createSecretKey, encryptState, publicKeyOf } from "../../../src/api/backup/encrypted-state.ts";
import type { Epoch, LogIndex, Term } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { createAuthority } from "../../../src/peer/certificates.ts";
import { forceNewGroup, inspect, plan, restore } from "../../../src/recovery/recover-command.ts";
import { createStoreForNewCluster, loadIdentity } from "../../../src/store/identity.ts";
import { storePaths } from "../../../src/store/marker.ts";
import { readMemberTls } from "../../../src/store/member-files.ts";
import { tryLock } from "../../../src/supervisor/process/libc.ts";
import { INITIAL_FENCING_STATE } from "../../../src/supervisor/safety/fencing-state.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { wording } from "../../support/wording/wording.ts";
import {
  CLUSTER,
  command,
  commandEntry,
  configEntry,
  formCommand,
  M1,
  M2,
  member,
  openStore,
  RULES,
  write,
} from "../store/sample.ts";

async function inDirectory(body: (directory: string) => Promise<void>): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "guacamole-recover-"));
  try {
    await body(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

const token: Change = { kind: "create-join-token", tokenId: "j", secretHash: "h", expiresAtMs: 9_999 };
const join2: Change = { kind: "add-member", member: member(M2, "m2"), joinTokenId: "j" };

/** m1, one of two members, stopped with the last entry not known to be agreed. */
async function stoppedMember(directory: string): Promise<string> {
  const { database } = storePaths(directory);
  const authority = await createAuthority(CLUSTER, Date.now());
  const entries = [configEntry(1, 1, [M1]), commandEntry(2, 1, formCommand(authority))];
  createStoreForNewCluster({
    databasePath: database,
    clusterId: CLUSTER,
    memberId: M1,
    entries,
    rules: RULES,
  });
  const store = openStore(database);
  const added = [commandEntry(3, 1, command("t", token)), commandEntry(4, 1, command("a", join2))];
  write(store, {
    entries: [...added, configEntry(5, 1, [M1, M2])],
    hard: { term: 2 as Term, vote: M2, commit: 4 as LogIndex },
    committed: added,
  });
  store.close();
  return directory;
}

function stateIn(directory: string): ClusterState | null {
  const store = openStore(storePaths(directory).database);
  try {
    return store.state;
  } finally {
    store.close();
  }
}

const unwrap = <T>(result: { ok: true; value: T } | { ok: false; error: string }): T => {
  if (!result.ok) throw new Error(result.error);
  return result.value;
};

describe("recover inspect", () => {
  test("names what a stopped member knows, and changes nothing", () =>
    inDirectory(async (directory) => {
      await stoppedMember(directory);
      const before = readdirSync(directory);
      expect(unwrap(await inspect({ dataDir: directory }))).toMatchObject({
        clusterId: CLUSTER,
        clusterName: "demo",
        memberName: "m1",
        term: 2,
        lastTerm: 1,
        lastIndex: 5,
        commitIndex: 4,
        voters: ["m1", "m2"],
        members: ["m1", "m2"],
        primary: null,
        flaws: [],
      });
      expect(readdirSync(directory)).toEqual(before);
    }));

  test("refuses a directory without a member, and a member that runs", () =>
    inDirectory(async (directory) => {
      expect(await inspect({ dataDir: join(directory, "nowhere") })).toMatchObject({ ok: false });
      const store = openStore(storePaths(await stoppedMember(directory)).database);
      try {
        const running = await inspect({ dataDir: directory });
        expect(running.ok ? "" : running.error).toContain(wording("stop-that-member-first"));
      } finally {
        store.close();
      }
    }));
});

describe("recover force-new-group", () => {
  test("prints what is kept, dropped and done elsewhere, and changes nothing", () =>
    inDirectory(async (directory) => {
      await stoppedMember(directory);
      const planned = unwrap(await plan({ dataDir: directory, makePrimary: false }));
      expect(planned).toMatchObject({ memberName: "m1", clusterName: "demo", clusterId: CLUSTER });
      expect(planned.kept[0]).toContain(
        wording("entry-of-term", "5", `1${wording("including-that-may", "1", "entry")}`),
      );
      expect(planned.dropped[0]).toContain(wording("is-removed-and-its-id", "m2"));
      expect(planned.elsewhere[0]).toContain(wording("if-it-boots", "m2"));
      expect(planned.elsewhere[0]).toContain(wording("var-lib-guacamole-by-default"));
      expect(loadIdentity(storePaths(directory).database)?.clusterId).toBe(CLUSTER);
      expect(stateIn(directory)?.members).toHaveLength(2);
    }));

  test("makes a group of one, with a certificate of the new cluster from the old CA", () =>
    inDirectory(async (directory) => {
      await stoppedMember(directory);
      const { newClusterId } = unwrap(await forceNewGroup({ dataDir: directory, makePrimary: false }));
      const state = stateIn(directory);
      expect(state?.clusterId as string).toBe(newClusterId);
      expect(state?.members.map(({ name }) => name)).toEqual(["m1"]);
      expect(state?.removed?.map(({ name }) => name)).toEqual(["m2"]);
      const identity = loadIdentity(storePaths(directory).database);
      expect(identity).toMatchObject({ clusterId: newClusterId, memberId: M1, recoveryEpoch: 1 });
      const tls = readMemberTls(directory);
      const certificate = new X509Certificate(tls.certificatePem);
      expect(certificate.subject).toContain(`O=${newClusterId}`);
      expect(certificate.verify(new X509Certificate(tls.caPem).publicKey)).toBe(true);
      // Once more is possible: the day is bad, and tools are run twice.
      const again = unwrap(await forceNewGroup({ dataDir: directory, makePrimary: false }));
      expect(again.newClusterId).not.toBe(newClusterId);
    }));

  test("refuses while a member uses the directory, and if nothing can be primary", () =>
    inDirectory(async (directory) => {
      await stoppedMember(directory);
      const noPostgres = await forceNewGroup({ dataDir: directory, makePrimary: true });
      expect(noPostgres.ok ? "" : noPostgres.error).toContain(wording("cannot-become-primary"));
      const lock = openSync(join(directory, "lock"), "a");
      expect(tryLock(lock)).toBe(true);
      const held = await forceNewGroup({ dataDir: directory, makePrimary: false });
      expect(held.ok ? "" : held.error).toContain(wording("stop-it-first"));
      expect(stateIn(directory)?.clusterId).toBe(CLUSTER);
    }));
});

describe("recover force-new-group --make-primary looks at the data", () => {
  const SYSTEM = 7n;

  function writeControl(dataDirectory: string, system: bigint, rest = ""): string {
    const file = join(dataDirectory, "global", "pg_control");
    rmSync(file, { force: true });
    writeFileSync(file, Buffer.concat([Buffer.from(BigUint64Array.of(system).buffer), Buffer.from(rest)]));
    return file;
  }

  /** m1 is primary, and has the files of a PostgreSQL. */
  async function hostIn(directory: string) {
    const dataDir = join(directory, "member");
    const paths = statePaths(join(directory, "data"));
    for (const each of [
      dataDir,
      paths.stateDirectory,
      ...["global", "pg_wal"].map((name) => join(paths.dataDirectory, name)),
    ])
      mkdirSync(each, { recursive: true });
    const store = openStore(storePaths(await stoppedMember(dataDir)).database);
    const changes: readonly Change[] = [
      { kind: "initialize", memberId: M1, operationId: "i", options: { encoding: "UTF8", locale: "C" } },
      { kind: "record-system", memberId: M1, systemIdentifier: `${SYSTEM}` },
      {
        kind: "appoint",
        memberId: M1,
        previousEpoch: 0 as Epoch,
        cohort: { standbyIds: [], k: 0 },
        position: null,
        timelines: [],
        reason: "first-primary",
        passedOver: [],
      },
    ];
    write(store, {
      entries: changes.map((change, at) => commandEntry(6 + at, 2, command(`c${at}`, change))),
    });
    store.close();
    writeFileSync(join(paths.dataDirectory, "PG_VERSION"), "18\n");
    const controlFile = writeControl(paths.dataDirectory, SYSTEM);
    const configPath = join(directory, "guacamole.toml");
    const listen = (port: number) => `listen = "127.0.0.1:${port}"`;
    const own = ['name = "m1"', `data-dir = "${dataDir}"`, "[api]", listen(8008), "[peer]", listen(8009)];
    writeFileSync(
      configPath,
      [...own, "[postgres]", listen(5432), `data-dir = "${paths.dataDirectory}"`].join("\n"),
    );
    return { paths, controlFile, request: { dataDir, configPath, makePrimary: true } };
  }
  type Host = Awaited<ReturnType<typeof hostIn>>;

  function interruptRewind({ paths, controlFile }: Host): void {
    writeFileSync(paths.rewindMarkFile, "{}");
    linkSync(controlFile, paths.distrustedFile);
  }

  test("and is not refused for WAL that only an inspection needs, which says why it has none", () =>
    inDirectory(async (directory) => {
      const { paths, request } = await hostIn(directory);
      writeFileSync(
        paths.promisesFile,
        JSON.stringify({ newestEpoch: 1, pledgedEpoch: 0, walEpoch: 1, timelines: [] }),
      );
      mkdirSync(join(paths.dataDirectory, "pg_wal", "000000010000000000000001"));
      const inspection = unwrap(await inspect(request));
      expect([inspection.lacks, inspection.whyNoWal]).toEqual([undefined, expect.stringContaining("EISDIR")]);
      expect((await plan(request)).ok).toBe(true);
    }));

  test.each<[string, (host: Host) => unknown]>([
    [wording("did-not-finish"), interruptRewind],
    [wording("has-no-postgresql-data"), ({ paths }) => rmSync(paths.dataDirectory, { recursive: true })],
    [
      wording("pg-wal-leads-nowhere"),
      ({ paths }) => rmSync(join(paths.dataDirectory, "pg_wal"), { recursive: true }),
    ],
    [wording("system-identifier"), ({ paths }) => writeControl(paths.dataDirectory, SYSTEM + 1n)],
    [wording("is-damaged-it-contains-promises"), ({ paths }) => writeFileSync(paths.promisesFile, "{")],
  ])("and changes nothing if it cannot be primary: %s", (words, spoil) =>
    inDirectory(async (directory) => {
      const host = await hostIn(directory);
      const { request } = host;
      spoil(host);
      for (const refused of [await plan(request), await forceNewGroup(request)])
        expect(refused.ok ? "" : refused.error).toContain(words);
      expect(stateIn(request.dataDir)?.clusterId).toBe(CLUSTER);
      expect(unwrap(await plan({ ...request, makePrimary: false })).kept.join()).toContain(
        wording("no-usable-postgresql"),
      );
    }),
  );

  test("and accepts a backup that was put in place of a half-rewound directory", () =>
    inDirectory(async (directory) => {
      const host = await hostIn(directory);
      interruptRewind(host);
      writeControl(host.paths.dataDirectory, SYSTEM, "of a backup");
      expect((await plan(host.request)).ok).toBe(true);
    }));

  test("and goes beyond its promises, also those of a clock that was ahead", () =>
    inDirectory(async (directory) => {
      const { paths, request } = await hostIn(directory);
      const newestEpoch = 2 ** 50;
      writeFileSync(paths.promisesFile, JSON.stringify({ ...INITIAL_FENCING_STATE, newestEpoch }));
      unwrap(await forceNewGroup(request));
      expect(stateIn(request.dataDir)?.reign?.epoch).toBeGreaterThan(newestEpoch);
    }));

  test("or says that it has not", () =>
    inDirectory(async (directory) => {
      const { dataDir } = (await hostIn(directory)).request;
      expect(unwrap(await plan({ dataDir, makePrimary: true })).kept.join()).toContain(
        wording("not-checked"),
      );
    }));
});

describe("recover restore", () => {
  test("makes an empty directory a group of one from a backup", () =>
    inDirectory(async (directory) => {
      const from = join(directory, "old");
      const to = join(directory, "new");
      mkdirSync(from);
      mkdirSync(to);
      await stoppedMember(from);
      const backup = join(directory, "state.backup");
      const store = openStore(storePaths(from).database);
      store.writeSnapshot(backup);
      store.close();
      const before = readFileSync(backup);
      const request = { file: backup, dataDir: to, makePrimary: false };
      const stranger = await restore({ ...request, memberName: "m9" });
      expect(stranger.ok ? "" : stranger.error).toContain(wording("backup-knows-no-member", "m1, m2"));
      const made = unwrap(await restore({ ...request, memberName: "m2" }));
      expect(made.memberName).toBe("m2");
      expect(stateIn(to)?.members.map(({ name }) => name)).toEqual(["m2"]);
      expect(loadIdentity(storePaths(to).database)).toMatchObject({
        clusterId: made.newClusterId,
        memberId: M2,
      });
      expect(readMemberTls(to).certificatePem).toContain("BEGIN CERTIFICATE");
      // Over a history nothing is restored, and its certificate is left alone.
      const certificate = readMemberTls(to).certificatePem;
      expect((await restore({ ...request, dataDir: to, memberName: "m1" })).ok).toBe(false);
      expect(readMemberTls(to).certificatePem).toBe(certificate);
      expect((await restore({ ...request, dataDir: from, memberName: "m2" })).ok).toBe(false);
      expect(stateIn(from)?.clusterId).toBe(CLUSTER);
      expect(readFileSync(backup)).toEqual(before);
    }));

  test("opens an encrypted file only with its key, and leaves no plain copy", () =>
    inDirectory(async (directory) => {
      const [from, to, file] = [join(directory, "old"), join(directory, "new"), join(directory, "state")];
      for (const each of [from, to]) mkdirSync(each);
      await stoppedMember(from);
      const store = openStore(storePaths(from).database);
      store.writeSnapshot(file);
      store.close();
      const [key, otherKey] = [await createSecretKey(), await createSecretKey()];
      const state = { snapshot: readFileSync(file), sealedAtMs: 1 };
      const { text, keyIds } = await encryptState(state, [publicKeyOf(key)]);
      const attempt = (contents: string, ...keys: string[]) => {
        writeFileSync(file, contents);
        return restore({ file, keys, dataDir: to, memberName: "m2", makePrimary: false });
      };
      const refusal = (words: string) => ({ ok: false as const, error: expect.stringContaining(words) });
      expect(await attempt(text)).toEqual(refusal(keyIds.join()));
      expect(await attempt(text, otherKey)).toEqual(refusal("--key"));
      expect(await attempt(text.replace('"ciphertext":"', "$&AAAA"), key)).toEqual(refusal(file));
      expect(await attempt(text.slice(0, 200), key)).toEqual(refusal(file));
      expect(readdirSync(to)).toEqual(["lock"]);
      expect(unwrap(await attempt(text, otherKey, key)).memberName).toBe("m2");
      expect(readdirSync(to)).not.toContain("from-backup.state");
    }));

  test("refuses a file that is no backup", () =>
    inDirectory(async (directory) => {
      const request = { file: join(directory, "nothing"), dataDir: directory, memberName: "m1" };
      expect((await restore({ ...request, makePrimary: false })).ok).toBe(false);
    }));
});
