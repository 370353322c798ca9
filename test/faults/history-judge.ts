/** Is what the history says of a change of the primary true? Judged by the WAL that was there, and by the writers' books. Pure. */

import type { FailoverDocument } from "../../src/api/failover/failover-documents.ts";
import type { TimelineId } from "../../src/base/ids.ts";
import { comparePositions, formatPosition, type Position, parseLsn } from "../../src/base/lsn.ts";

/** By member, where its WAL ended when its host lost power. */
export type WalEnds = ReadonlyMap<string, Position>;

/**
 * A position that counts is the end of that server's WAL: nobody who pledged counted as shorter than it was, and whoever was appointed
 * has all that any of them had.
 */
export function findFalsePositions(
  { number, to, positions }: Pick<FailoverDocument, "number" | "to" | "positions">,
  ends: WalEnds,
): readonly string[] {
  const counted = positions.flatMap(({ member, position, hasPledged }) => {
    const told = parsePosition(position);
    return hasPledged && told !== null ? [{ member, told, end: ends.get(member) ?? null }] : [];
  });
  const appointed = counted.find(({ member }) => member === to);
  if (appointed === undefined) return [`no. ${number} appointed ${to}, whose position was not known`];
  const has = (end: Position) => `had WAL up to ${formatPosition(end)}`;
  return counted.flatMap(({ member, told, end }) => {
    if (end === null) return [];
    const at = `no. ${number} counted ${member} at ${formatPosition(told)}`;
    const isFalse = comparePositions(told, end) < 0;
    const isPassedOver = comparePositions(appointed.end ?? appointed.told, end) < 0;
    return [
      ...(isFalse ? [`${at}, which ${has(end)}`] : []),
      ...(isPassedOver
        ? [
            `no. ${number} appointed ${to}, which ${has(appointed.end ?? appointed.told)}, and ${member} ${has(end)}`,
          ]
        : []),
    ];
  });
}

/** Where rows are gone that were acknowledged, some change of the primary since must say that something may be lost. */
export function findUntoldLoss(
  failovers: readonly Pick<FailoverDocument, "number" | "loss">[],
  lostRows: number,
): readonly string[] {
  if (lostRows === 0 || failovers.some(({ loss }) => loss !== null)) return [];
  const numbers = failovers.map(({ number }) => number).join(", ");
  return [
    `${lostRows} acknowledged rows are missing, and the history tells of no loss (no. ${numbers || "none"})`,
  ];
}

/** `3:0/5000148`, as the API writes it. */
function parsePosition(text: string | null): Position | null {
  const [timeline = "", place = ""] = (text ?? "").split(":");
  const lsn = parseLsn(place);
  return lsn.ok ? { timeline: Number(timeline) as TimelineId, lsn: lsn.value } : null;
}
