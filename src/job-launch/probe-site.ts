/**
 * Collects the facts for the readiness test of a standby cluster: each host's status and preloaded libraries,
 * and the results of a test of its storage.
 */
import type { MemberId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Result } from "../base/result.ts";
import type { CallHost } from "../cluster/host-calls.ts";
import { READ_SETTINGS } from "../cluster/parameters/calls.ts";
import { TEST_STORAGE } from "../cluster/site/calls.ts";
import type { ReachableHost } from "../cluster/site/readiness.ts";
import { possiblePrimaries, type StorageFindings } from "../cluster/site/readiness-checks.ts";
import type { StorageTestFiles, StorageTestResult } from "../cluster/site/readiness-results.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../decision/cluster-snapshot.ts";

const PRELOAD_PARAMETER = "shared_preload_libraries";

/**
 * Returns the libraries that a member's PostgreSQL has preloaded, without directories and suffixes. Returns
 * null if the member does not report them.
 */
export async function preloadedLibrariesOf(ask: CallHost, id: MemberId): Promise<readonly string[] | null> {
  const answer = await ask(id, READ_SETTINGS, { names: [PRELOAD_PARAMETER] });
  const found = answer.ok ? answer.value.settings.find(({ name }) => name === PRELOAD_PARAMETER) : undefined;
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
export async function reachableHostsOf(
  ask: CallHost,
  snapshot: ClusterSnapshot,
  wantsLibraries: boolean,
): Promise<ReadonlyMap<MemberId, ReachableHost>> {
  const hosts = new Map<MemberId, ReachableHost>();
  await Promise.all(
    snapshot.state.members.map(async ({ id }) => {
      const status = isUnreachable(snapshot, id) ? null : statusOf(snapshot, id);
      if (status === null) return;
      const shouldReadLibraries = wantsLibraries && status.postgres.kind === "standby";
      hosts.set(id, { status, libraries: shouldReadLibraries ? await preloadedLibrariesOf(ask, id) : null });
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
 * @param searchPrimarySite asks the primary site to search for the files. Null if there is no primary site to ask.
 */
export async function testSiteStorage(
  { ask, newId, log }: { readonly ask: CallHost; readonly newId: () => string; readonly log: Log },
  snapshot: ClusterSnapshot,
  searchPrimarySite: ((files: StorageTestFiles) => Promise<Result<StorageTestResult, string>>) | null,
): Promise<StorageFindings> {
  const nonce = newId();
  const reachable = possiblePrimaries(snapshot.state).filter(({ id }) => !isUnreachable(snapshot, id));
  const hosts = new Map(
    await Promise.all(
      reachable.map(
        async ({ id }) => [id, await ask(id, TEST_STORAGE, { step: "write", ids: [id], nonce })] as const,
      ),
    ),
  );
  const ids = [...hosts].flatMap(([id, writeResult]) =>
    writeResult.ok && writeResult.value.hasFile === true ? [id] : [],
  );
  try {
    return {
      hosts,
      theirs: searchPrimarySite === null || ids.length === 0 ? null : await searchPrimarySite({ ids, nonce }),
    };
  } finally {
    await Promise.all(
      ids.map(async (id) => {
        const removed = await ask(id, TEST_STORAGE, { step: "remove", ids: [id], nonce });
        // A failed removal is only logged. An archive works without the right to delete files, and the next
        // test writes a file of the same name.
        if (!removed.ok) log.warn("site.trial-file-left", { why: removed.error });
      }),
    );
  }
}
