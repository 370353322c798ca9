/**
 * Records what the cluster knows of pgBackRest's stanzas, which guacamole creates and upgrades
 * (`roadmap/0022-backups.md`).
 */
import { hashJson } from "../../base/json-hash.ts";
import { type ApplyResult, accept, type ChangeOf } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import { withJobRecord } from "./record-jobs.ts";

const RECORDED_STANZAS_MAX = 8;

/**
 * Records the repositories in which a stanza was seen. The most recent stanzas stay recorded, so that an
 * earlier stanza to which the cluster returns is not created again if it seems to be missing.
 */
export function recordStanza(
  state: ClusterState,
  _: Command,
  { stanza }: ChangeOf<"note-stanza">,
): ApplyResult {
  const record = state.jobs?.backup ?? {};
  const others = (record.stanzas ?? []).filter(({ name }) => name !== stanza.name);
  return accept(
    withJobRecord(state, "backup", { ...record, stanzas: [...others, stanza].slice(-RECORDED_STANZAS_MAX) }),
  );
}

export const archiveCommandOf = ({ spec }: ClusterState) =>
  spec.postgres?.parameters?.cluster?.["archive_command"];

/** Checks whether `archive_command` is still the one that the cluster had before it recorded stanzas. */
export function hasInheritedArchiveCommand(state: ClusterState): boolean {
  return state.jobs?.backup?.inheritedArchive === hashJson(archiveCommandOf(state) ?? "");
}
