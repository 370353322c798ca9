/** Writes the fixtures of `stopped-cluster.ts`: a real cluster of a release that was killed, and what the previous release makes of it. */
import { Database } from "bun:sqlite";
import { expect } from "bun:test";
import { copyFileSync, cpSync, mkdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { ClusterId } from "../../../src/base/ids.ts";
import type * as rules from "../../../src/cluster/apply.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import type * as migration from "../../../src/main/migrate-command.ts";
import type * as recovery from "../../../src/recovery/recover-command.ts";
import { storePaths } from "../../../src/store/marker.ts";
import type * as stores from "../../../src/store/recover.ts";
import type * as fakeMember from "../../unit/cli/fake-member.ts";
import { keyFileOf } from "../backup/lost-hosts.ts";
import { ClusterLife } from "../cluster-life.ts";
import { writeFixture } from "./fixtures.ts";
import { InstalledBinary } from "./installed-binary.ts";
import { fillOldCluster, hasPoolers, makeOldCluster } from "./old-cluster.ts";
import { RAISE } from "./old-states.ts";
import { releasedBinary } from "./released-binary.ts";
import { extractRelease } from "./released-source.ts";
import { LAST_RELEASE, type Release } from "./releases.ts";
import {
  FILES,
  OUTCOMES,
  type Outcomes,
  packStoppedCluster,
  STORES,
  snapshotIn,
  unpackStoppedCluster,
} from "./stopped-cluster.ts";
import { commandOf } from "./upgrade-steps.ts";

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

/**
 * The previous release's own code migrates the stores that it must, applies their whole logs, opens the state files, raises the feature
 * level, and exports the spec.
 * @param scratch an empty directory.
 */
export async function recordOutcomes(release: Release, scratch: string): Promise<void> {
  const [folder, tree] = [join(scratch, "cluster"), join(scratch, "previous")];
  mkdirSync(folder);
  unpackStoppedCluster(release, folder);
  extractRelease(LAST_RELEASE, tree, "test/unit", "test/support", "test/wording", "package.json");
  const load = <Module>(path: string): Promise<Module> => import(join(tree, `${path}.ts`));
  const { apply } = await load<typeof rules>("src/cluster/apply");
  const { migrate } = await load<typeof migration>("src/main/migrate-command");
  const { RECOVERY_RULES, readStateSnapshot } = await load<typeof recovery>("src/recovery/recover-command");
  const { recoverGroup } = await load<typeof stores>("src/store/recover");
  const { startFakeMember } = await load<typeof fakeMember>("test/unit/cli/fake-member");

  const raised = (state: ClusterState | null) => defined(apply(state, RAISE).state, "the cluster was formed");
  const ofStore = async (store: string) => {
    const dataDir = join(folder, store);
    expect(await migrate({ dataDir })).toMatchObject({ ok: true });
    const group = { clusterId: crypto.randomUUID() as ClusterId, followUp: () => [], rules: RECOVERY_RULES };
    return recoverGroup({ ...group, databasePath: storePaths(dataDir).database, isDryRun: true });
  };
  const [ahead, even, behind] = [await ofStore("ahead"), await ofStore("even"), await ofStore("behind")];
  expect(ahead.state?.tokens.length).toBeGreaterThan(even.state?.tokens.length ?? Number.NaN);
  expect(even.lastBefore.index).toBeGreaterThan(behind.lastBefore.index);
  const stateFile = raised(readStateSnapshot(scratch, await snapshotIn(folder, FILES.state)));
  const sealed =
    hasPoolers(release) && raised(readStateSnapshot(scratch, await snapshotIn(folder, FILES.sealed)));

  const member = await startFakeMember();
  member.fake.state = stateFile;
  member.fake.selfId = defined(stateFile.reign, "there was a primary").primaryId;
  const { code, out: exported } = await member.guacamole(["spec", "export"]);
  await member.close();
  expect(code).toBe(0);
  const outcomes: Outcomes = {
    ahead: raised(ahead.state),
    even: raised(even.state),
    stateFile,
    ...(sealed && { sealed }),
    exported,
  };
  writeFixture(release, OUTCOMES, JSON.stringify(outcomes));
}
