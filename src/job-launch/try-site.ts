/** Asks the hosts of a following site what they have, and has them try their storage. */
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

/** The libraries that a member's server has preloaded, without their directories. Null: it does not say. */
export async function librariesOf(ask: Ask, id: MemberId): Promise<readonly string[] | null> {
  const answer = await ask(id, READ_SETTINGS, { names: [PARAMETER] });
  const found = answer.ok ? answer.value.settings.find(({ name }) => name === PARAMETER) : undefined;
  if (found === undefined) return null;
  const names = found.setting
    .split(",")
    .map((each) => each.trim().replaceAll(/^"|"$/g, "").replace(/^.*\//, "").replace(/\.so$/, ""));
  return names.filter((name) => name !== "");
}

/** The members that are heard. */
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
 * Each host that may become primary writes a file into its archive, the writing site looks for them in its own, and they are removed where
 * that is possible. Only that shows whether two archives are one: equal paths may lead to different storage, and different ones to the same.
 *
 * @param seek asks the writing site. Null: there is none.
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
        // An archive works without the right to delete, and the next trial writes the same name.
        if (!removed.ok) log.warn("site.trial-file-left", { why: removed.error });
      }),
    );
  }
}
