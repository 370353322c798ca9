/**
 * What a real cluster of each release had stored when it was killed, compared with what the previous release makes of it.
 * `make record-release TESTS=test/unit/migration/stopped-clusters.test.ts` has that release's code write this. If a release has
 * no recorded cluster yet, it first runs its binary, with PostgreSQL and PgBouncer.
 */
import { afterEach, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { ok } from "../../../src/base/result.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { FEATURE_LEVEL, OLDER_RELEASE_REMEDY, OLDEST_LEVEL } from "../../../src/cluster/feature-level.ts";
import { verifiedVersionsOf } from "../../../src/cluster/spec/spec-history.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { checkMigration, migrate } from "../../../src/main/migrate-command.ts";
import { forceNewGroup, readStateSnapshot, restore } from "../../../src/recovery/recover-command.ts";
import { setAddresses } from "../../../src/recovery/set-address-command.ts";
import { storePaths } from "../../../src/store/marker.ts";
import { writeMemberTls } from "../../../src/store/member-files.ts";
import { inspectStore } from "../../../src/store/recover.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { freePort } from "../../support/ports-in-turn.ts";
import { IS_RECORDING, readFixture } from "../../support/releases/fixtures.ts";
import { hasPoolers } from "../../support/releases/old-cluster.ts";
import { recordOutcomes, recordStoppedCluster } from "../../support/releases/record-stopped-cluster.ts";
import { LAST_RELEASE, RELEASES } from "../../support/releases/releases.ts";
import {
  FILES,
  hashesOfFiles,
  hasStoppedCluster,
  OUTCOMES,
  type Outcomes,
  STORES,
  secretKeysIn,
  snapshotIn,
  unpackStoppedCluster,
} from "../../support/releases/stopped-cluster.ts";
import { applyCommands } from "../api/fixture.ts";
import { startFakeMember } from "../cli/fake-member.ts";
import { eventually, type MemberSetup, Members } from "../consensus/members.ts";
import { identityFor } from "../peer/identities.ts";
import { inMemory, tokenCommand } from "../store/sample.ts";
import { append, durabilityChange, THREE_STANDBYS } from "./old-store.ts";

type Store = (typeof STORES)[number];

let members: Members;
let outcomes: Outcomes;
const setups = new Map<Store, MemberSetup>();

const pathOf = (name: string): string => join(members.root, name);
const inspect = (name: string) => inspectStore(storePaths(pathOf(name)).database);
const stateInFile = async (name: string): Promise<ClusterState> =>
  defined(readStateSnapshot(members.root, await snapshotIn(members.root, name)), "it was formed");
const stateIn = (name: string): ClusterState => defined(inspect(name).state, "it was formed");

/** The recorded ports may be in use, and the recorded certificates expire. So the members get new ones of both. */
async function moveToThisMachine(): Promise<void> {
  const addresses = new Map(outcomes.ahead.members.map(({ name }) => [name, `127.0.0.1:${freePort()}`]));
  for (const [at, store] of STORES.entries()) {
    const dataDir = pathOf(store);
    const { clusterId, memberId } = defined(inspect(store).identity, "it is a member");
    const { name } = defined(
      outcomes.ahead.members.find(({ id }) => id === memberId),
      "it is a member",
    );
    const { certificatePem, privateKeyPem, authorityPem } = await identityFor(
      outcomes.ahead.authority,
      clusterId,
      memberId,
    );
    writeMemberTls(dataDir, { certificatePem, privateKeyPem, caPem: authorityPem, revocationsPem: null });
    expect(await setAddresses({ dataDir, addresses })).toMatchObject({ ok: true });
    setups.set(store, {
      databasePath: storePaths(dataDir).database,
      memberId,
      credentials: { certificatePem, privateKeyPem, authorityPem },
      listen: defined(addresses.get(name), "each member has an address"),
      seed: at + 1,
    });
  }
}

async function migrateAll(...stores: readonly Store[]): Promise<void> {
  for (const store of stores) expect(await migrate({ dataDir: pathOf(store) })).toMatchObject({ ok: true });
}

function start(...stores: readonly Store[]): Promise<readonly Consensus[]> {
  return Promise.all(stores.map((store) => members.start(defined(setups.get(store), "it was moved"))));
}

/** Waits until all running members have applied the leader's whole log, and have one hash. @returns their state. */
async function agreedState(): Promise<ClusterState> {
  const all = [...members.running.values()];
  await eventually(() => {
    const last = all.find(({ raft }) => raft.role === "leader" && raft.isReady)?.raft;
    return (
      members.fatal.size > 0 ||
      all.every(
        ({ raft, state }) =>
          state.migration === undefined &&
          raft.stateHash?.index === last?.lastIndex &&
          raft.stateHash?.hash === last?.stateHash?.hash,
      )
    );
  });
  expect([...members.fatal]).toEqual([]);
  const { state } = defined(all[0], "a member runs");
  for (const other of all) expect(other.state).toEqual(state);
  return state;
}

async function expectChangesAreAgreed(): Promise<void> {
  for (const [id, member] of members.running)
    expect(await member.propose(tokenCommand(`through-${id}`), WAIT_MS_MAX)).toEqual({
      kind: "applied",
      outcome: { ok: true },
    });
  const { tokens } = await agreedState();
  expect(tokens.filter(({ id }) => id.startsWith("through-"))).toHaveLength(members.running.size);
}

/** The parts of the state that a recovery takes over as they are. */
function lastingPartsOf({ spec, tokens, authority, jobs }: ClusterState) {
  return { spec, tokens, authority, jobs };
}

/** The version of the spec that stores the pool mode has the time of the migration. */
function withoutTimes({ specHistory, ...state }: ClusterState) {
  return { ...state, specHistory: specHistory?.map(({ atMs: _, checksum: __, ...version }) => version) };
}

describe.each([...RELEASES])("what release $version has stored", (release) => {
  const needsMigration = release !== LAST_RELEASE;
  /** A cluster of the previous release stays at its level until its upgrade is finished. */
  const featureLevel = needsMigration ? FEATURE_LEVEL : OLDEST_LEVEL;

  async function expectAgreedOn(recorded: ClusterState): Promise<void> {
    const state = await agreedState();
    expect(withoutTimes(state)).toEqual(withoutTimes({ ...recorded, featureLevel }));
    expect(verifiedVersionsOf(state).ok).toBe(true);
  }

  if (IS_RECORDING)
    beforeAll(async () => {
      if (!hasStoppedCluster(release)) await recordStoppedCluster(release);
      await inMemory((scratch) => recordOutcomes(release, scratch));
    });
  beforeEach(() => {
    members = new Members();
    unpackStoppedCluster(release, members.root);
    outcomes = JSON.parse(readFixture(release, OUTCOMES));
  });
  afterEach(() => members.close());

  test("'upgrade migrate --check' tells whether it needs the migration, and changes no byte", async () => {
    const before = hashesOfFiles(members.root);
    for (const store of STORES)
      expect(await checkMigration({ dataDir: pathOf(store) })).toEqual(
        needsMigration
          ? { ok: false, error: expect.stringContaining(OLDER_RELEASE_REMEDY) }
          : ok(expect.objectContaining({ hasState: true, migrated: null })),
      );
    expect(hashesOfFiles(members.root)).toEqual(before);
  });

  if (needsMigration)
    test("the migration keeps a copy of the store, and the end of the log, and runs once", async () => {
      await moveToThisMachine();
      const dataDir = pathOf("ahead");
      const old = readFileSync(storePaths(dataDir).database);
      const { hard, last, applied } = inspect("ahead");
      expect(last?.index).toBeGreaterThan(applied ?? Number.NaN);
      const result = await migrate({ dataDir });
      expect(result).toMatchObject({ value: { migrated: { from: release.version } } });
      const copy = result.ok ? result.value.migrated?.copy : undefined;
      expect(readFileSync(defined(copy, "it was migrated")).equals(old)).toBe(true);
      expect(inspect("ahead")).toMatchObject({ hard, last, applied, floor: { index: applied }, flaws: [] });

      const hashes = hashesOfFiles(dataDir);
      expect(await migrate({ dataDir })).toEqual(
        ok(expect.objectContaining({ hasState: true, migrated: null })),
      );
      expect(await checkMigration({ dataDir })).toEqual(
        ok(expect.objectContaining({ hasState: true, migrated: null })),
      );
      expect(hashesOfFiles(dataDir)).toEqual(hashes);
    });

  test("with the longest log among the first to start, all members get its unapplied commands", async () => {
    await moveToThisMachine();
    await migrateAll(...STORES);
    await start("ahead", "behind");
    await expectAgreedOn(outcomes.ahead);
    await start("even");
    await expectAgreedOn(outcomes.ahead);
    await expectChangesAreAgreed();
  });

  test("X17: a change of the spec that only the end of one log has is kept", async () => {
    await moveToThisMachine();
    const before = stateIn("ahead");
    append(storePaths(pathOf("even")).database, [durabilityChange(before)], false);
    await migrateAll("even", "behind");
    await start("even", "behind");
    const state = await agreedState();
    expect(state.spec).toEqual({ ...outcomes.even.spec, durability: THREE_STANDBYS });
    expect(verifiedVersionsOf(state).ok).toBe(true);
  });

  test("a member that is migrated after the others have gone on drops its uncommitted commands", async () => {
    await moveToThisMachine();
    await migrateAll("even", "behind");
    await start("even", "behind");
    await expectAgreedOn(outcomes.even);
    await migrateAll("ahead");
    await start("ahead");
    await expectAgreedOn(outcomes.even);
    await expectChangesAreAgreed();
  });

  test("the only survivor becomes a new cluster, with its whole log", async () => {
    await moveToThisMachine();
    await migrateAll("ahead");
    expect(await forceNewGroup({ dataDir: pathOf("ahead"), makePrimary: false })).toMatchObject({ ok: true });
    expect(stateIn("ahead")).not.toHaveProperty("migration");
    expect(lastingPartsOf(stateIn("ahead"))).toEqual(lastingPartsOf(outcomes.ahead));
  });

  test("'recover restore' opens its state file", async () => {
    const file = pathOf(FILES.state);
    expect(withoutTimes(await stateInFile(FILES.state))).toEqual(withoutTimes(outcomes.stateFile));
    mkdirSync(pathOf("restored"));
    const request = { file, dataDir: pathOf("restored"), memberName: "m1", makePrimary: false };
    expect(await restore({ ...request, keys: secretKeysIn(members.root) })).toMatchObject({ ok: true });
    expect(await checkMigration(request)).toEqual(
      ok(expect.objectContaining({ hasState: true, migrated: null })),
    );
    expect(lastingPartsOf(stateIn("restored"))).toEqual(lastingPartsOf(outcomes.stateFile));
  });

  if (hasPoolers(release))
    test("the encrypted state in its backup opens", async () => {
      const state = await stateInFile(FILES.sealed);
      expect(withoutTimes(state)).toEqual(withoutTimes(defined(outcomes.sealed, "it was recorded")));
    });

  test(`the spec is exported as ${LAST_RELEASE.version} exports it, and the old export changes nothing`, async () => {
    const member = await startFakeMember();
    try {
      const state = { ...(await stateInFile(FILES.state)), featureLevel };
      member.fake.state = state;
      member.fake.selfId = defined(state.reign, "there was a primary").primaryId;
      applyCommands(member.fake);
      expect(await member.guacamole(["spec", "export"])).toEqual({
        code: 0,
        out: outcomes.exported,
        err: "",
      });
      const tried = await member.guacamole([
        "apply",
        "-f",
        pathOf(FILES.exported),
        "--dry-run",
        "-o",
        "json",
      ]);
      expect(tried).toMatchObject({ code: 0, err: "" });
      expect(JSON.parse(tried.out)).toMatchObject({ changes: [] });
    } finally {
      await member.close();
    }
  });
});
