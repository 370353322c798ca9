/** The states that migrated releases went through in their recorded logs, and what the previous release makes of each. */

import { defined } from "../../../src/base/assert.ts";
import type { apply } from "../../../src/cluster/apply.ts";
import type { Command } from "../../../src/cluster/command.ts";
import { decodeEntry } from "../../../src/cluster/command-codec.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type * as phases from "../../../src/migration/phases.ts";
import { START_MS } from "../first-release/life.ts";
import { logNamesOf, logOf } from "./fixtures.ts";
import { loadRelease } from "./released-source.ts";
import { LAST_RELEASE, type Release } from "./releases.ts";

/** The fixture with one line of JSON, a `RaisedState`, for each of a release's `oldStatesOf`. */
export const RAISED_STATES = `raised-by-${LAST_RELEASE.version}.zst`;

export const RAISE: Command = {
  id: "raise",
  atMs: START_MS + 86_400_000,
  by: "offline",
  change: { kind: "raise-feature-level", level: LAST_RELEASE.featureLevel },
};

type PreviousRules = typeof phases & { readonly apply: typeof apply; readonly OLDEST_LEVEL: number };

/** @param directory must not be there yet. */
export function loadPreviousRules(directory: string): Promise<PreviousRules> {
  return loadRelease(LAST_RELEASE, directory, ["cluster/apply", "cluster/feature-level", "migration/phases"]);
}

/** Brings a state to the previous release's level with that release's code: by its migration, or by finishing the upgrade. */
export function raisedBy(previous: PreviousRules, state: ClusterState): ClusterState {
  return state.featureLevel < previous.OLDEST_LEVEL
    ? previous.finishMigration(previous.beginMigration(state, RAISE), RAISE).state
    : defined(previous.apply(state, RAISE).state, "no command removes the state");
}

export interface OldState {
  /** The log's name, and the index of the last entry that was applied. */
  readonly place: string;
  readonly state: ClusterState;
  /** The commands of the next transaction, which a stopped member may have in its log without having applied them. */
  readonly next: readonly Command[];
}

/** What some commands do, one after the other. */
export interface Continuation {
  readonly answers: readonly Pick<ReturnType<typeof apply>, "outcome" | "events">[];
  readonly state: ClusterState | null;
}

export interface RaisedState {
  readonly raised: ClusterState;
  readonly continued: Continuation;
}

export function oldStatesOf(release: Release): readonly OldState[] {
  return logNamesOf(release).flatMap((name) => {
    const { transactions } = logOf(release, name);
    const parts = new Map<string, unknown>();
    return transactions.flatMap(({ entries, told }, at) => {
      for (const [part, text] of Object.entries(told.state)) {
        if (text === null) parts.delete(part);
        else parts.set(part, JSON.parse(text));
      }
      if (parts.size === 0) return [];
      const next = (transactions[at + 1]?.entries ?? []).flatMap(({ kind, data }) => {
        const read = kind === "command" ? decodeEntry(data) : null;
        return read?.kind === "command" ? [read.command] : [];
      });
      const state = Object.fromEntries(parts) as unknown as ClusterState;
      return [{ place: `${name}@${entries.at(-1)?.index}`, state, next }];
    });
  });
}

export function continued(
  rules: typeof apply,
  from: ClusterState,
  commands: readonly Command[],
): Continuation {
  let state: ClusterState | null = from;
  const answers = commands.map((command) => {
    const applied = rules(state, command);
    state = applied.state;
    return { outcome: applied.outcome, events: applied.events };
  });
  return { answers, state };
}
