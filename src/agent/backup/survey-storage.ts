/**
 * Asks every host for its backups and its running work, and decides which backups and WAL have expired. A
 * survey changes nothing.
 */

import type { MemberId } from "../../base/ids.ts";
import { retryingOnTimeout } from "../../cluster/backup/ask-again.ts";
import type { Retention } from "../../cluster/backup/backups-spec.ts";
import { BACKUP_STORAGE, REMOVE_EXPIRED } from "../../cluster/backup/calls.ts";
import type { BackupStore, RetentionProblem, WalRemovalBoundary } from "../../cluster/backup/expiry.ts";
import type { CallHost } from "../../cluster/host-calls.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { decideRetention, type RetentionDecision } from "../../decision/backup/decide-retention.ts";
import type { ThisMember } from "../this-member.ts";

export interface SurveyOptions extends ThisMember {
  readonly ask: CallHost;
  /** Set if an API request waits for the result. A storage that times out is then not asked again. */
  readonly isAwaited?: true;
}

/** The backup storage of one host, with the id and the name of its member. */
export interface MemberStore extends BackupStore {
  readonly id: MemberId;
  readonly member: string;
}

export interface StorageSurvey extends RetentionDecision {
  /** The cluster state as it was before the hosts were asked. */
  readonly state: ClusterState;
  readonly stores: readonly MemberStore[];
  /** True if every host has answered. */
  readonly isComplete: boolean;
  /** True if every host has answered, and no host is deleting anything. */
  readonly areAllHostsIdle: boolean;
  /** The stores that have WAL from before `cut`, the point from which the archive is retained. */
  readonly storesWithOldWal: readonly MemberStore[];
  /**
   * The problems of hosts on which the WAL archive was not found. Their `wal-dir` or repository may be the
   * wrong one.
   */
  readonly archiveLookupProblems: readonly RetentionProblem[];
}

/** The policy that applies if the retention was removed from the spec while a removal was running. */
const KEEP_ALL = { fullBackups: Number.POSITIVE_INFINITY };
/**
 * How often a call that times out is made in total. That takes about two minutes, by which time the
 * supervisor has given up on a storage that makes no progress.
 */
const CALL_ATTEMPTS_MAX = 8;

export async function surveyStorage(
  { consensus, ask: askOnce, isAwaited: isRequestWaiting, status, clock }: SurveyOptions,
  proposedRetention?: Retention,
): Promise<StorageSurvey> {
  const ask = retryingOnTimeout(
    askOnce,
    clock,
    (calls) => isRequestWaiting !== true && calls < CALL_ATTEMPTS_MAX,
  );
  const { state, observations } = consensus;
  const nowMs = clock.wallMs();
  const ownStatus = status();
  const statuses = [
    ...(ownStatus === null ? [] : [ownStatus]),
    ...[...observations.values()].map((each) => each.status),
  ];
  const isPrimary = (id: MemberId) => Number(id === state.reign?.primaryId);
  // The primary is listed first, because pgBackRest takes its backups on the primary's host, and its locks
  // work only within one host.
  const members = state.members
    .filter(({ kind }) => kind === "data")
    .sort((a, b) => isPrimary(b.id) - isPrimary(a.id));
  const hosts = await Promise.all(
    members.map(async ({ id, name }) => ({
      id,
      name,
      storage: await ask(id, BACKUP_STORAGE, null),
      postgres: statuses.find(({ memberId }) => memberId === id)?.postgres ?? null,
    })),
  );
  const [checked = null] = statuses
    .flatMap(({ archive }) => archive?.check?.checked ?? [])
    .sort((a, b) => b.count - a.count);
  const view = {
    state,
    retention: proposedRetention ?? state.spec.backups?.retention ?? KEEP_ALL,
    shortenedAtMs: proposedRetention === undefined ? state.retentionShortenedAtMs : undefined,
    hosts,
    checked,
    nowMs,
  };
  const decision = decideRetention(view);
  const stores = withoutSharedRepositories(
    hosts.flatMap(({ id, name, storage }) =>
      storage.ok && storage.value.store !== null ? [{ ...storage.value.store, id, member: name }] : [],
    ),
  );
  const { cut } = decision;
  // The search of a large archive has no deadline. It is awaited for as long as its host reports progress.
  const lookAtWal = async (store: MemberStore, cut: WalRemovalBoundary) => {
    for (let filesSeen = 0; ;) {
      const look = await ask(store.id, REMOVE_EXPIRED, {
        step: { kind: "look-at-wal", cut },
        expiryId: null,
      });
      const storage = look.ok || isRequestWaiting ? null : await ask(store.id, BACKUP_STORAGE, null);
      const { walFilesSeen = 0 } = storage?.ok ? storage.value : {};
      if (walFilesSeen <= filesSeen) return { store, look };
      filesSeen = walFilesSeen;
    }
  };
  const walProbes = await Promise.all(
    stores.flatMap((store) => (cut === null || !store.removesWal ? [] : [lookAtWal(store, cut)])),
  );
  const archiveLookupProblems = walProbes.flatMap(({ store, look }) =>
    look.ok ? [] : [describeArchiveNotFound(store, look.error)],
  );
  // If no host finds the archive, the WAL that was verified earlier may be gone.
  const isArchiveLost = archiveLookupProblems.length > 0 && archiveLookupProblems.length === walProbes.length;
  return {
    ...(isArchiveLost ? decideRetention(view, archiveLookupProblems[0]) : decision),
    state,
    stores,
    isComplete: hosts.every(({ storage }) => storage.ok),
    areAllHostsIdle: hosts.every(({ storage }) => storage.ok && !storage.value.isRemoving),
    storesWithOldWal: walProbes.flatMap(({ store, look }) =>
      look.ok && look.value.hasOldWal === true ? [store] : [],
    ),
    archiveLookupProblems,
  };
}

/** Of several hosts that list the same pgBackRest backups, keeps only the first. */
function withoutSharedRepositories(stores: readonly MemberStore[]): readonly MemberStore[] {
  const isShared = (one: MemberStore, other: MemberStore) =>
    one.tool === "pgbackrest" && one.backups.some(({ name }) => name === other.backups[0]?.name);
  return stores.filter((store, index) => !stores.slice(0, index).some((earlier) => isShared(earlier, store)));
}

function describeArchiveNotFound({ member, tool }: MemberStore, error: string): RetentionProblem {
  const remedy =
    tool === "pgbackrest"
      ? `Run 'pgbackrest info' on ${member}, as PostgreSQL's system user.`
      : `On ${member}, mount the archive. With an archive_command of your own, correct wal-dir under [backup] of guacamole.toml: it must be where archive_command puts WAL. Or let guacamole manage archiving, with 'guacamole backup set --archive-dir'.`;
  return { why: `the WAL archive was not found on ${member} (${error})`, remedy };
}
