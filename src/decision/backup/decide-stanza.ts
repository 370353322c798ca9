/**
 * What a member does about pgBackRest's stanza (`roadmap/0022-backups.md`). A disk that is not mounted looks like a repository without the
 * stanza, and `stanza-upgrade` takes over any cluster's. So both steps rest on what the cluster state remembers.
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

/** From feature level 7 on the state remembers stanzas. */
export function remembersStanzas({ featureLevel }: ClusterState): boolean {
  return featureLevel >= 7;
}

export interface StanzaView {
  readonly state: ClusterState;
  readonly tool: PgBackRest;
  /** It is the primary, or the head of a site that follows. The others only look. */
  readonly isInCharge: boolean;
  readonly repositories: readonly RepositoryStanza[];
}

export type StanzaDecision =
  | { readonly kind: "run"; readonly step: StanzaStep }
  /** `note`: the state does not say so yet. */
  | { readonly kind: "ready"; readonly note: NotedStanza | null }
  /** For the member in charge. */
  | { readonly kind: "wait" }
  | {
      readonly kind: "refuse";
      readonly reason: NonNullable<StanzaStatus["reason"]>;
      readonly problem: string;
    };

/** The stanza that the cluster needs on a host with this tool. Null: none. A drill must not touch the living cluster's. */
export function neededStanza(state: ClusterState, hostTool: HostTool | null): PgBackRest | null {
  if (state.isDrill === true) return null;
  const tool = toolInUse(hostTool, state.spec);
  if (tool?.kind !== "pgbackrest") return stanzaToolIn(state.spec);
  // PostgreSQL's own files may have the command. Then the stanza exists, and only another major needs a step.
  const archives = Boolean(state.spec.postgres?.parameters?.cluster?.["archive_command"]);
  return archives || state.formerSystems !== undefined ? tool : null;
}

/** Absent: no member has seen it with this cluster's data. */
export function notedStanza({ jobs }: ClusterState, name: string): NotedStanza | undefined {
  return jobs?.backup?.stanzas?.find((each) => each.name === name);
}

/** Both steps write to every repository, so one that cannot be read, or is another cluster's, holds them back. */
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
    // A repository that the file has named once stays known.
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

/** Earlier releases have noted no stanza, but the place of their last backup. */
function hasBackupIn({ jobs }: ClusterState, stanza: string): boolean {
  const message = jobs?.backup?.succeeded?.line.message ?? "";
  const [, rest] = message.split(completeMessage("", placeOfStanza(stanza)));
  return rest !== undefined && /^\.?(?: |$)/.test(rest);
}
