/** The beginning and the end of a removal of backups. Between the two, no restore takes one of them (`isBackupOf`). */
import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { ClusterEvent, Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import { readingOperation } from "./expiry.ts";

/** Notes when a command has made the retention let more go, whichever kind it is of. */
export function withShorteningNoted(before: ClusterState, after: ClusterState, atMs: number): ClusterState {
  const [old, next] = [before.spec.backups?.retention, after.spec.backups?.retention];
  if (after.featureLevel < 7 || next === undefined) return after;
  const isRehearsed = ({ spec }: ClusterState) => spec.backups?.rehearsal?.schedule !== undefined;
  const isShorter =
    old === undefined ||
    (next.windowMs ?? 0) < (old.windowMs ?? 0) ||
    (next.fullBackups ?? 1) < (old.fullBackups ?? 1) ||
    (isRehearsed(before) && !isRehearsed(after));
  return isShorter ? { ...after, retentionShortenedAtMs: atMs } : after;
}

/** From now on the backups from before a shorter retention go like any others. */
export function endRetentionGrace({ retentionShortenedAtMs, ...state }: ClusterState): Applied {
  return accept(state);
}

/** Refused if what the decision rests on has changed. */
export function beginExpiry(
  state: ClusterState,
  _command: Command,
  { expiryId: id, backups, walBefore, generation, epoch }: ChangeOf<"begin-expiry">,
): Applied {
  if (generation !== state.generation) return refuse(state, "stale-generation");
  if (epoch !== state.reign?.epoch) return refuse(state, "stale-epoch");
  if (state.expiry?.backups != null || readingOperation(state.operations) !== undefined)
    return refuse(state, "operation-running");
  return accept({ ...state, expiry: { id, backups, ...(walBefore === null ? {} : { walBefore }) } });
}

/** No request is behind a removal, so it makes its own entry in the audit trail. */
export function endExpiry(
  state: ClusterState,
  command: Command,
  { expiryId: id, removed, walBefore }: ChangeOf<"end-expiry">,
): Applied {
  if (state.expiry?.id !== id || state.expiry.backups === null) return refuse(state, "stale-operation");
  const ended = { ...state, expiry: { id, backups: null } };
  if (removed.length === 0 && walBefore === null) return accept(ended);
  const gone = (path: string, value: string) => ({ path, before: JSON.stringify(value), after: null });
  const values = [
    ...removed.map((name) => gone("backup", name)),
    ...(walBefore === null ? [] : [gone("wal", `before ${walBefore}`)]),
  ];
  const entry: ClusterEvent = {
    name: "audit.end-expiry",
    atMs: command.atMs,
    fields: { by: command.by },
    audit: { kind: "end-expiry", byName: null, address: null, request: "retention", values, untold: 0 },
  };
  const fields = { backups: removed.join(", "), count: removed.length, walBefore };
  return accept(ended, event(command, "backup.expired", fields), entry);
}
