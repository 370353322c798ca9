/**
 * Decides whether a member creates or upgrades pgBackRest's stanza (`roadmap/0022-backups.md`). An unmounted
 * disk looks like a repository without the stanza, and `stanza-upgrade` would take over the stanza of any
 * cluster. So both steps depend on what the cluster state has recorded about the stanza.
 */
import { isSameJson } from "../../base/json-hash.ts";
import { hasInheritedArchive } from "../../cluster/backup/apply-stanza.ts";
import { stanzaToolIn, toolInUse } from "../../cluster/backup/archive-setting.ts";
import { completeMessage } from "../../cluster/backup/backup.ts";
import {
  type HostTool,
  type NotedStanza,
  type PgBackRest,
  placeOfStanza,
  type RepositoryStanza,
  type StanzaStatus,
  type StanzaStep,
} from "../../cluster/backup/backup-tool.ts";
import type { ClusterState } from "../../cluster/state.ts";

/** Checks whether the cluster state records stanzas, which it does from feature level 7 on. */
export function remembersStanzas({ featureLevel }: ClusterState): boolean {
  return featureLevel >= 7;
}

export interface StanzaView {
  readonly state: ClusterState;
  readonly tool: PgBackRest;
  /**
   * True if this member is the primary, or the standby leader of a standby cluster. The other members only
   * check the stanza.
   */
  readonly isInCharge: boolean;
  readonly repositories: readonly RepositoryStanza[];
}

export type StanzaDecision =
  | { readonly kind: "run"; readonly step: StanzaStep }
  /**
   * The stanza is ready. `note` is the record that the cluster state still lacks, or null if this member has
   * nothing to record.
   */
  | { readonly kind: "ready"; readonly note: NotedStanza | null }
  /** This member waits for the member in charge to create or upgrade the stanza. */
  | { readonly kind: "wait" }
  | {
      readonly kind: "refuse";
      readonly reason: NonNullable<StanzaStatus["reason"]>;
      readonly problem: string;
    };

/**
 * Returns the stanza that the cluster needs on a host with this tool, or null if it needs none. A drill needs
 * none, because it must not touch the live cluster's stanza.
 */
export function neededStanza(state: ClusterState, hostTool: HostTool | null): PgBackRest | null {
  if (state.isDrill === true) return null;
  const tool = toolInUse(hostTool, state.spec);
  if (tool?.kind !== "pgbackrest") return stanzaToolIn(state.spec);
  // If the spec has no `archive_command`, PostgreSQL's own configuration files may have one. The stanza then
  // exists already, and only a change of the major version needs a step.
  const archives = Boolean(state.spec.postgres?.parameters?.cluster?.["archive_command"]);
  return archives || state.formerSystems !== undefined ? tool : null;
}

/**
 * Returns the cluster state's record of a stanza.
 * @returns undefined if no member has seen the stanza with this cluster's data.
 */
export function notedStanza({ jobs }: ClusterState, name: string): NotedStanza | undefined {
  return jobs?.backup?.stanzas?.find((each) => each.name === name);
}

/**
 * Decides what this member does about the stanza. `stanza-create` and `stanza-upgrade` write to every
 * repository, so neither runs while one repository is unreadable or belongs to another cluster.
 */
export function decideStanza({ state, tool, isInCharge, repositories }: StanzaView): StanzaDecision {
  const { systemIdentifier: present, formerSystems = [] } = state;
  const name = tool.stanza;
  const noted = notedStanza(state, name);
  const ours = [present, noted?.system, ...formerSystems];
  const refuse = (reason: NonNullable<StanzaStatus["reason"]>, problem: string) =>
    ({ kind: "refuse", reason, problem }) as const;
  for (const { key, problem, system } of repositories) {
    if (problem !== undefined) return refuse("failed", problem);
    if (system !== null && !ours.includes(system))
      return refuse(
        "foreign",
        `in repository ${key} it belongs to another cluster (system identifier ${system})`,
      );
  }
  const unfit = repositories.filter(({ system }) => system !== present);
  const [first] = unfit;
  if (first === undefined) {
    // A repository stays in the record once pgBackRest's configuration file has named it.
    const keys = new Set([...(noted?.repositories ?? []), ...repositories.map(({ key }) => key)]);
    const note = { name, system: present ?? "", repositories: [...keys] };
    const isNews = isInCharge && remembersStanzas(state) && !isSameJson(note, noted ?? null);
    return { kind: "ready", note: isNews ? note : null };
  }
  const missing = unfit.filter(({ system }) => system === null);
  const lost = missing.find(({ key }) => noted?.repositories.includes(key) ?? hasBackupIn(state, name));
  if (lost !== undefined) return refuse("missing", `repository ${lost.key} no longer has this stanza`);
  if (missing.length > 0 && (!remembersStanzas(state) || (noted === undefined && hasInheritedArchive(state))))
    return isInCharge
      ? refuse("missing", "it may have existed under an earlier release of guacamole, and is missing now")
      : { kind: "wait" };
  if (!isInCharge)
    return noted?.system === present
      ? refuse("missing", `repository ${first.key} is not the same repository that another member uses`)
      : { kind: "wait" };
  return { kind: "run", step: missing.length === 0 ? "stanza-upgrade" : "stanza-create" };
}

/**
 * Checks whether the last successful backup went into a stanza. Earlier releases recorded no stanzas, but
 * their message about the last backup names its location.
 */
function hasBackupIn({ jobs }: ClusterState, stanza: string): boolean {
  const message = jobs?.backup?.succeeded?.line.message ?? "";
  const [, rest] = message.split(completeMessage("", placeOfStanza(stanza)));
  return rest !== undefined && /^\.?(?: |$)/.test(rest);
}
