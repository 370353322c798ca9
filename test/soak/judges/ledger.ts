/** What the writers' books prove against the rows that are stored. Pure. */
import { Finding } from "../subject.ts";
import type { SetBack } from "../world.ts";
import type { Entry } from "../writers.ts";

export interface Evidence {
  /** Acknowledged, and not taken off the books in an earlier round. */
  readonly entries: readonly Entry[];
  readonly stored: ReadonlySet<number>;
  readonly setBack: SetBack | null;
  /** The cluster is `async`, and its history says of a failover in this round that commits may be lost. */
  readonly isLossTold: boolean;
  /** When the members were last found equal: no failover can lose what was acknowledged before. */
  readonly comparedMs: number;
}

export interface Verdict {
  /** Rightly gone: they come off the books. */
  readonly gone: readonly Entry[];
  readonly isRestored: boolean;
}

/** @throws {Finding} */
export function judgeLedger({ entries, stored, setBack, isLossTold, comparedMs }: Evidence): Verdict {
  const gone = entries.filter(({ id }) => !stored.has(id));
  const later = entries.filter(
    ({ sentMs, answeredMs }) => setBack !== null && sentMs > setBack.toMs && answeredMs < setBack.beganMs,
  );
  const isRestored =
    setBack !== null &&
    (setBack.doneMs !== null || (later.length > 0 && later.every(({ id }) => !stored.has(id))));
  if (isRestored)
    complain(
      "a restore has nothing from after its moment",
      later.filter(({ id }) => stored.has(id)),
    );
  const lost = gone.filter(
    ({ sentMs, answeredMs }) =>
      !(isRestored && answeredMs >= setBack.toMs && sentMs <= (setBack.doneMs ?? Number.POSITIVE_INFINITY)),
  );
  complain(
    isRestored
      ? "a restore has everything from before its moment"
      : "no acknowledged commit is lost, unless that is said",
    lost.filter(({ answeredMs }) => !(isLossTold && answeredMs >= comparedMs)),
  );
  return { gone, isRestored };
}

/** Once another server has acknowledged anything, the former one acknowledges nothing that is sent from then on. */
export function judgeOneWriter(entries: readonly Entry[]): void {
  const reignOf = ({ host, timeline }: Entry): string => `${host} ${timeline}`;
  const beganMs = new Map<string, number>();
  for (const entry of entries)
    if (!beganMs.has(reignOf(entry))) beganMs.set(reignOf(entry), entry.answeredMs);
  const late = entries.filter((entry) => {
    const ownMs = beganMs.get(reignOf(entry)) ?? 0;
    return [...beganMs.values()].some((otherMs) => otherMs > ownMs && entry.sentMs > otherMs);
  });
  complain("one server takes writes at a time", late);
}

function complain(promise: string, entries: readonly Entry[]): void {
  const [first, last] = [entries[0], entries.at(-1)];
  if (first === undefined || last === undefined) return;
  const name = ({ id, host, timeline, answeredMs }: Entry): string =>
    `${id} (${host}, timeline ${timeline}, ${new Date(answeredMs).toISOString()})`;
  throw new Finding(promise, `${entries.length} rows, from ${name(first)} to ${name(last)}`);
}
