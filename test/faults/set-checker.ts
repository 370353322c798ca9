/**
 * Did the cluster behave as one set that only grows? Clients add unique elements, and read the whole set from a primary that says
 * that it takes writes. Pure: all times are of one clock, and whatever touches in time is taken for concurrent.
 *
 * - What was acknowledged is in every read that begins later.
 * - What a read showed is in every read that begins after it was answered, whether its addition was ever acknowledged or not.
 * - Nothing is in a read that nobody had begun to add.
 *
 * A primary that was revoked and does not know of it yet answers reads all the same, and cannot show what its successor took. So each
 * operation says in which reign it was answered, and a read owes only what its own and earlier reigns promised. Where no old primary
 * can be alive, the caller gives all of them the same reign.
 */

import type { Operation } from "../support/consensus/linearizability.ts";

export type Addition = Operation<{ readonly element: number }, { readonly reign: number }>;
export type WholeRead = Operation<
  { readonly server: string },
  { readonly reign: number; readonly elements: ArrayLike<number> }
>;

export interface SetHistory {
  /** Each of another element. Without an answer: the outcome is not known, and stays open until a read shows it. */
  readonly additions: readonly Addition[];
  readonly reads: readonly WholeRead[];
}

export type Anomaly = "lost" | "vanished" | "phantom";

/** One element in one read. */
export interface Finding {
  readonly anomaly: Anomaly;
  readonly element: number;
  readonly read: WholeRead;
}

interface Owed {
  /** In which it was promised first. */
  readonly reign: number;
  readonly anomaly: "lost" | "vanished";
}

/** Each element is found once: the first read that is wrong about it. */
export function checkSet({ additions, reads }: SetHistory): readonly Finding[] {
  const begunAt = new Map(additions.map(({ input, calledAt }) => [input.element, calledAt]));
  const owed = new Map<number, Owed>();
  const findings = new Map<number, Finding>();
  const owe = (element: number, { reign, anomaly }: Owed): void => {
    const before = owed.get(element);
    if (before === undefined || reign < before.reign) owed.set(element, { reign, anomaly });
  };
  const find = (anomaly: Anomaly, element: number, read: WholeRead): void => {
    if (!findings.has(element)) findings.set(element, { anomaly, element, read });
  };
  for (const event of inOrder({ additions, reads })) {
    switch (event.kind) {
      case "acknowledged":
        owe(event.element, { reign: event.reign, anomaly: "lost" });
        break;
      case "read begins": {
        const shown = new Set(Array.from(event.elements));
        for (const [element, { reign, anomaly }] of owed)
          if (reign <= event.reign && !shown.has(element)) find(anomaly, element, event.read);
        break;
      }
      case "read answered":
        for (const element of Array.from(event.elements)) {
          if ((begunAt.get(element) ?? Number.POSITIVE_INFINITY) > event.at)
            find("phantom", element, event.read);
          owe(element, { reign: event.reign, anomaly: "vanished" });
        }
    }
  }
  return [...findings.values()];
}

const MEANING: Readonly<Record<Anomaly, string>> = {
  lost: "elements were acknowledged, and missing from a read that began later",
  vanished: "elements were read, and missing from a read that began later",
  phantom: "elements were read that nobody had begun to add",
};
const SHOWN_MAX = 5;

/** One sentence for each kind. */
export function describeFindings(
  findings: readonly Finding[],
  nameOf: (element: number) => string,
): readonly string[] {
  return [...Map.groupBy(findings, ({ anomaly }) => anomaly)].map(([anomaly, found]) => {
    const shown = found.slice(0, SHOWN_MAX).map(({ element, read: { input, calledAt, answer } }) => {
      return `${nameOf(element)} (read from ${input.server} in reign ${answer?.output.reign} at ${calledAt.toFixed(1)} ms)`;
    });
    return `${found.length} × ${MEANING[anomaly]}: ${shown.join("; ")}`;
  });
}

type Event = { readonly at: number } & (
  | { readonly kind: "acknowledged"; readonly element: number; readonly reign: number }
  | {
      readonly kind: "read begins" | "read answered";
      readonly read: WholeRead;
      readonly reign: number;
      readonly elements: ArrayLike<number>;
    }
);

/** What begins at a moment comes before what is answered at it. */
function inOrder({ additions, reads }: SetHistory): readonly Event[] {
  const acknowledged = additions.flatMap(({ input, answer }): readonly Event[] =>
    answer === null
      ? []
      : [{ kind: "acknowledged", at: answer.at, element: input.element, ...answer.output }],
  );
  const read = reads.flatMap((read): readonly Event[] => {
    const { calledAt, answer } = read;
    if (answer === null) return [];
    return [
      { kind: "read begins", at: calledAt, read, ...answer.output },
      { kind: "read answered", at: answer.at, read, ...answer.output },
    ];
  });
  return [...acknowledged, ...read].toSorted(
    (one, other) =>
      one.at - other.at || Number(other.kind === "read begins") - Number(one.kind === "read begins"),
  );
}
