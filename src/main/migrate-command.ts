/** Implements `guacamole upgrade migrate`, which works on the files of a stopped member. */
import { resolve } from "node:path";
import type { LogIndex } from "../base/ids.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { MigrationResult } from "../cli/members/migration-ports.ts";
import type { MemberPaths } from "../cli/members/recover-ports.ts";
import { type ClusterState, memberName } from "../cluster/state.ts";
import { loadMemberConfig } from "../config/config-file.ts";
import { peersOf } from "../consensus/peer-list.ts";
import { catchStorageErrors, withDataLock } from "../host/data-lock.ts";
import { helloOfMember } from "../migration/ask-members.ts";
import { migrateStore, readUnappliedCommands } from "../migration/migrate-store.ts";
import { whyNotMigrated } from "../migration/obstacles.ts";
import { needsMigration, releaseOf, requireSupportedLevel } from "../migration/supported-store.ts";
import { whyUnreadable } from "../recovery/recover-command.ts";
import type { StoreIdentity } from "../store/identity.ts";
import { storePaths } from "../store/marker.ts";
import { readMemberTls } from "../store/member-files.ts";
import { inspectStore } from "../store/recover.ts";
import { readStoredLevel } from "../store/stored-level.ts";
import { findServer } from "../supervisor/postmaster.ts";
import { findLockHolder } from "../supervisor/process/lock-holder.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { systemClock } from "../system/system-clock.ts";
import { newId } from "../system/system-random.ts";

const notNeeded = (dataDir: string, level: number | null): Result<MigrationResult, string> =>
  ok({ dataDir, hasState: level !== null, migrated: null });

/** Fails with the two ways if this host needs the migration. Changes nothing, also while a member runs. */
export function checkMigration({ dataDir }: MemberPaths): Promise<Result<MigrationResult, string>> {
  return catchStorageErrors(() => {
    const level = readStoredLevel(storePaths(dataDir).database);
    requireSupportedLevel(level, dataDir);
    return notNeeded(dataDir, level);
  });
}

export async function migrate(paths: MemberPaths): Promise<Result<MigrationResult, string>> {
  const { dataDir } = paths;
  const { database } = storePaths(dataDir);
  const level = await catchStorageErrors(() => ok(readStoredLevel(database)));
  if (level.ok && !needsMigration(level.value)) return notNeeded(dataDir, level.value);
  return withDataLock(dataDir, async () => {
    const { identity, state, applied, last, flaws } = inspectStore(database);
    if (identity === null || flaws.length > 0) return err(whyUnreadable(database, flaws));
    if (state === null || applied === null || last === null || !needsMigration(state.featureLevel))
      return notNeeded(dataDir, state?.featureLevel ?? null);
    const members = await askMembers(dataDir, identity, state, applied);
    const answers = members.flatMap(({ name, hello }) => (hello === null ? [] : [{ ...hello, name }]));
    const stamp = { id: newId(), atMs: systemClock.wallMs() };
    const unapplied = readUnappliedCommands(database);
    const obstacle =
      whyNotMigrated({ state, unapplied, lastIndex: last.index, answers }, stamp) ?? whatStillRuns(paths);
    if (obstacle !== null) return err(`${obstacle}. Nothing was changed`);
    const migrated = {
      member: memberName(state, identity.memberId),
      from: releaseOf(state.featureLevel),
      copy: migrateStore(database, state, stamp),
      silentMembers: members.filter(({ hello }) => hello === null).map(({ name }) => name),
    };
    return ok({ dataDir, hasState: true, migrated });
  });
}

function askMembers(dataDir: string, identity: StoreIdentity, state: ClusterState, applied: LogIndex) {
  const { certificatePem: cert, privateKeyPem: key, caPem: ca } = readMemberTls(dataDir);
  return Promise.all(
    peersOf(identity, state, applied).map(async (peer) => ({
      name: memberName(state, peer.id),
      hello: await helloOfMember(peer, identity, { cert, key, ca }),
    })),
  );
}

/**
 * An old supervisor would start its own release's member again, and no member of this release talks to it.
 * Only the processes that this user can see are found, so not those of another container.
 */
function whatStillRuns({ dataDir, configPath }: MemberPaths): string | null {
  const config = loadMemberConfig(configPath ?? null, process.env);
  if (!config.ok || resolve(config.value.dataDir) !== resolve(dataDir)) return null;
  const { postgres } = config.value;
  if (postgres === null) return null;
  const supervisor = findLockHolder(statePaths(postgres.dataDir));
  // The supervisor goes first, because it could start PostgreSQL again.
  const commands = [
    ...(supervisor === null ? [] : [`'kill ${supervisor.pid}'`]),
    ...(findServer(postgres.dataDir) === null ? [] : [`'pg_ctl stop -D ${postgres.dataDir}'`]),
  ];
  if (commands.length === 0) return null;
  return `PostgreSQL or its supervisor still runs on this host. Run ${commands.join(" and then ")}`;
}
