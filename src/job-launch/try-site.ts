/**
 * Collects the facts for the readiness test of a standby cluster: each host's status and preloaded libraries,
 * and the results of a test of its storage.
 */
import type { MemberId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Result } from "../base/result.ts";
import type { Ask } from "../cluster/host-calls.ts";
import { READ_SETTINGS } from "../cluster/parameters/calls.ts";
import { TRY_STORAGE } from "../cluster/site/calls.ts";
import type { Host } from "../cluster/site/readiness.ts";
import type { StorageTrial, TrialFiles } from "../cluster/site/trials.ts";
import { possibleWriters, type StorageFindings } from "../cluster/site/writer-checks.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../decision/cluster-snapshot.ts";

const PARAMETER = "shared_preload_libraries";

/**
 * Returns the libraries that a member's PostgreSQL has preloaded, without directories and suffixes. Returns
 * null if the member does not report them.
 */
export async function librariesOf(ask: Ask, id: MemberId): Promise<readonly string[] | null> {
  const answer = await ask(id, READ_SETTINGS, { names: [PARAMETER] });
  const found = answer.ok ? answer.value.settings.find(({ name }) => name === PARAMETER) : undefined;
  if (found === undefined) return null;
  const names = found.setting
    .split(",")
    .map((each) => each.trim().replaceAll(/^"|"$/g, "").replace(/^.*\//, "").replace(/\.so$/, ""));
  return names.filter((name) => name !== "");
}

/**
 * Returns the status of each reachable member. With `wantsLibraries`, the standbys' preloaded libraries are
 * included.
 */
export async function hostsOf(
  ask: Ask,
  snapshot: ClusterSnapshot,
  wantsLibraries: boolean,
): Promise<ReadonlyMap<MemberId, Host>> {
  const hosts = new Map<MemberId, Host>();
  await Promise.all(
    snapshot.state.members.map(async ({ id }) => {
      const status = isUnreachable(snapshot, id) ? null : statusOf(snapshot, id);
      if (status === null) return;
      const isAsked = wantsLibraries && status.postgres.kind === "standby";
      hosts.set(id, { status, libraries: isAsked ? await librariesOf(ask, id) : null });
    }),
  );
  return hosts;
}

/**
 * Tests the storage of a standby cluster. Each host that may become primary writes a test file into its
 * archive, the primary site searches its own archive for these files, and the files are then removed where
 * that is possible. Only this test shows whether the two sites share one archive, because equal paths may
 * lead to different storage, and different paths to the same storage.
 *
 * @param seek asks the primary site to search for the files. Null if there is no primary site to ask.
 */
export async function tryStorageOfSite(
  { ask, newId, log }: { readonly ask: Ask; readonly newId: () => string; readonly log: Log },
  snapshot: ClusterSnapshot,
  seek: ((files: TrialFiles) => Promise<Result<StorageTrial, string>>) | null,
): Promise<StorageFindings> {
  const nonce = newId();
  const heard = possibleWriters(snapshot.state).filter(({ id }) => !isUnreachable(snapshot, id));
  const hosts = new Map(
    await Promise.all(
      heard.map(
        async ({ id }) => [id, await ask(id, TRY_STORAGE, { step: "write", ids: [id], nonce })] as const,
      ),
    ),
  );
  const ids = [...hosts].flatMap(([id, tried]) => (tried.ok && tried.value.hasFile === true ? [id] : []));
  try {
    return { hosts, theirs: seek === null || ids.length === 0 ? null : await seek({ ids, nonce }) };
  } finally {
    await Promise.all(
      ids.map(async (id) => {
        const removed = await ask(id, TRY_STORAGE, { step: "remove", ids: [id], nonce });
        // A failed removal is only logged. An archive works without the right to delete files, and the next
        // test writes a file of the same name.
        if (!removed.ok) log.warn("site.trial-file-left", { why: removed.error });
      }),
    );
  }
}
