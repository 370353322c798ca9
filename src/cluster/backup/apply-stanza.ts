/** pgBackRest's stanza, which guacamole creates and upgrades (`roadmap/0022-backups.md`). */
import { hashJson } from "../../base/json-hash.ts";
import { type Applied, accept, type ChangeOf } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import { withJobRecord } from "./record-jobs.ts";

const NOTED_MAX = 8;

/** The latest stanzas stay known, so a way back to an earlier one does not begin it again. */
export function noteStanza(state: ClusterState, _: Command, { stanza }: ChangeOf<"note-stanza">): Applied {
  const record = state.jobs?.backup ?? {};
  const others = (record.stanzas ?? []).filter(({ name }) => name !== stanza.name);
  return accept(
    withJobRecord(state, "backup", { ...record, stanzas: [...others, stanza].slice(-NOTED_MAX) }),
  );
}

const commandOf = ({ spec }: ClusterState) => spec.postgres?.parameters?.cluster?.["archive_command"];

/** At the step to feature level 7. Earlier releases note no stanza, and its disk may be away just now. */
export function withInheritedArchive(state: ClusterState): ClusterState {
  const command = commandOf(state);
  if (!command) return state;
  return withJobRecord(state, "backup", { ...state.jobs?.backup, inheritedArchive: hashJson(command) });
}

/** Whether WAL still goes where it went under an earlier release. */
export function hasInheritedArchive(state: ClusterState): boolean {
  return state.jobs?.backup?.inheritedArchive === hashJson(commandOf(state) ?? "");
}
