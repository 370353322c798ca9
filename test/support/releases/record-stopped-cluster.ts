/** Makes a real cluster of a release, kills it, and writes the fixture that `stopped-cluster.ts` reads. */
import { Database } from "bun:sqlite";
import { expect } from "bun:test";
import { copyFileSync, cpSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { decryptState } from "../../../src/api/backup/encrypted-state.ts";
import { defined } from "../../../src/base/assert.ts";
import type { ClusterId, MemberId } from "../../../src/base/ids.ts";
import type { apply } from "../../../src/cluster/apply.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { storePaths } from "../../../src/store/marker.ts";
import type { RecoverInput, RecoveryResult, RestoreInput } from "../../../src/store/recover.ts";
import { keyFileOf } from "../backup/lost-hosts.ts";
import { ClusterLife, socketOf } from "../cluster-life.ts";
import { runBinary } from "../tested-binary.ts";
import { InstalledBinary } from "./installed-binary.ts";
import { fillOldCluster, hasPoolers, makeOldCluster } from "./old-cluster.ts";
import { RAISE } from "./old-states.ts";
import { releasedBinary } from "./released-binary.ts";
import { loadRelease } from "./released-source.ts";
import { LAST_RELEASE, type Release } from "./releases.ts";
import { FILES, type Outcomes, packStoppedCluster, STORES, secretKeyIn } from "./stopped-cluster.ts";
import { commandOf } from "./upgrade-steps.ts";

type WithItsRules<Input> = Omit<Input, "rules"> & { readonly rules: PreviousCode };

interface PreviousCode {
  readonly apply: typeof apply;
  recoverGroup(input: WithItsRules<RecoverInput>): RecoveryResult;
  restoreGroup(input: WithItsRules<RestoreInput>): RecoveryResult;
}

export async function recordStoppedCluster(release: Release): Promise<void> {
  const installed = new InstalledBinary(releasedBinary(release));
  const life = new ClusterLife(makeOldCluster(release, installed));
  const folder = join(life.cluster.root, "fixture");
  mkdirSync(folder);
  try {
    await life.bringUp("orders");
    await fillOldCluster(life, release);
    await life.seen("no operation runs", ({ runningOperations = [] }) => runningOperations.length === 0);
    const members = await killUnevenly(life, release, folder);
    for (const store of STORES) copyStore(members[store], join(folder, store));
    if (hasPoolers(release)) {
      const [sealed] = new Bun.Glob("backups/*/guacamole-state.*.jwe").scanSync(life.cluster.root);
      copyFileSync(
        join(life.cluster.root, defined(sealed, "the backup has a state")),
        join(folder, FILES.sealed),
      );
      copyFileSync(keyFileOf(life), join(folder, FILES.key));
    }
    const outcomes: Outcomes = {
      ...(await raisedStates(release, folder, join(life.cluster.root, "previous"))),
      exported: await exportOfPreviousRelease(life, release, installed, members),
    };
    writeFileSync(join(folder, FILES.outcomes), JSON.stringify(outcomes));
    packStoppedCluster(release, folder);
  } finally {
    await life.remove();
    installed.remove();
  }
}

/** SQLite's WAL is checkpointed in the copy, because its many encrypted versions of the state would take megabytes. */
function copyStore({ directory }: LocalMember, copy: string): void {
  cpSync(join(directory, "member"), copy, { recursive: true, filter: (path) => !statSync(path).isSocket() });
  const database = new Database(storePaths(copy).database);
  database.run("PRAGMA wal_checkpoint(TRUNCATE)");
  database.close();
}

type MembersByStore = Readonly<Record<(typeof STORES)[number], LocalMember>>;

/** One member misses the last changes, and the Raft leader has changes in its log that no other member has got. */
async function killUnevenly(life: ClusterLife, release: Release, folder: string): Promise<MembersByStore> {
  const { cluster } = life;
  const old = (...args: readonly string[]) => commandOf(release, life, ...args);
  const { raft, reign } = await life.now();
  const ahead = cluster.member(raft.leader ?? "");
  const others = cluster.members.filter((member) => member !== ahead);
  const behind = defined(
    others.find(({ name }) => name !== reign?.primary),
    "one is a standby",
  );
  const even = defined(
    others.find((member) => member !== behind),
    "there are three",
  );
  await cluster.killEverything(behind);
  await old("database", "set", "missed", "--owner", "app");
  await old("token", "create", "bob", "--scope", "viewer");
  await old("backup-state", join(folder, FILES.state));
  writeFileSync(join(folder, FILES.exported), await old("spec", "export"));

  cluster.freezeEverything(even);
  // The leader steps down within a second, so the requests do not wait for a command line to start.
  const unanswered = Promise.allSettled(
    ["carl", "dora"].map((name) => ahead.api.post("/v1/tokens", { name, scope: "viewer" })),
  );
  await Bun.sleep(3_000);
  for (const member of [ahead, even]) await cluster.killEverything(member);
  await unanswered;
  return { ahead, even, behind };
}

/** The previous release's own code applies each store's whole log, opens the state files, and raises the feature level. */
async function raisedStates(
  release: Release,
  folder: string,
  scratch: string,
): Promise<Omit<Outcomes, "exported">> {
  const previous = await loadRelease<PreviousCode>(LAST_RELEASE, scratch, ["store/recover", "cluster/apply"]);
  const raised = ({ state }: { readonly state: ClusterState | null }) =>
    defined(previous.apply(state, RAISE).state, "the cluster was formed");
  const group = { clusterId: crypto.randomUUID() as ClusterId, followUp: () => [], rules: previous };
  const ofStore = (store: string) =>
    previous.recoverGroup({
      ...group,
      databasePath: storePaths(join(folder, store)).database,
      isDryRun: true,
    });
  const ofSnapshot = (snapshotPath: string) =>
    raised(
      previous.restoreGroup({
        ...group,
        snapshotPath,
        databasePath: storePaths(join(scratch, crypto.randomUUID())).database,
        memberId: crypto.randomUUID() as MemberId,
      }),
    );
  const [ahead, even, behind] = [ofStore("ahead"), ofStore("even"), ofStore("behind")];
  expect(ahead.state?.tokens.length).toBeGreaterThan(even.state?.tokens.length ?? Number.NaN);
  expect(even.lastBefore.index).toBeGreaterThan(behind.lastBefore.index);
  const states = {
    ahead: raised(ahead),
    even: raised(even),
    stateFile: ofSnapshot(join(folder, FILES.state)),
  };
  if (!hasPoolers(release)) return states;
  const decrypted = await decryptState(readFileSync(join(folder, FILES.sealed), "utf8"), secretKeyIn(folder));
  if (!decrypted.ok) throw new Error(decrypted.error);
  writeFileSync(join(scratch, "sealed.state"), decrypted.value.snapshot);
  return { ...states, sealed: ofSnapshot(join(scratch, "sealed.state")) };
}

/** The previous release's binary starts on the same directories, and finishes the upgrade. */
async function exportOfPreviousRelease(
  life: ClusterLife,
  release: Release,
  installed: InstalledBinary,
  members: MembersByStore,
): Promise<string> {
  installed.replace(releasedBinary(LAST_RELEASE));
  await Promise.all(life.cluster.members.map((member) => life.cluster.start(member)));
  await life.untilWhole();
  if (release !== LAST_RELEASE)
    await life.until("the upgrade is finished", async () => {
      const socket = socketOf(members.ahead);
      return (await runBinary(installed.path, "upgrade", "finish", "--socket", socket)).exitCode === 0;
    });
  return commandOf(LAST_RELEASE, life, "spec", "export");
}
