/** The states of two linked sites, made by the commands that link them. */

import { defined } from "../../../src/base/assert.ts";
import type { ClusterId, TimelineId } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { SharedLimitValues } from "../../../src/cluster/observation.ts";
import { STANDBY_LIMITS } from "../../../src/cluster/parameters/parameter-rules.ts";
import { describeOwnSite } from "../../../src/cluster/site/exchange.ts";
import { mirrorOf, nextMirrorStep } from "../../../src/cluster/site/mirror.ts";
import { siteReportOf } from "../../../src/cluster/site/source-epoch.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { M1, reignOf, stateOf } from "../../unit/api/fixture.ts";
import { commandOf, stateAfter } from "../applied-commands.ts";

export const LINK_ID = "link-1";
export const LINK_SECRET = "the-lasting-secret-of-the-link";
export const HISTORY = { timeline: 3 as TimelineId, ancestors: [], mark: "mark" } as const;

/** Each must be accepted. */
export function after(state: ClusterState, ...changes: readonly Change[]): ClusterState {
  return changes.reduce((at, change) => stateAfter(at, commandOf(change)), state);
}

interface Sites {
  readonly first: ClusterState;
  readonly second: ClusterState;
}

/** The first writes, and the second follows it and has copied its rules. */
export function linkedStates(): Sites {
  const { first, second } = newlyLinkedStates();
  const step = nextMirrorStep(second, mirrorOf(first));
  if (step === null) return { first, second };
  return {
    first,
    second: after(second, { kind: "mirror-site", linkId: LINK_ID, generation: second.generation, step }),
  };
}

/** The second has just begun to follow the first, and has copied nothing yet. */
export function newlyLinkedStates(): Sites {
  const formed = stateOf({
    clusterId: "00000000-0000-4000-8000-0000000000bb" as ClusterId,
    name: "west",
    initialization: null,
    systemIdentifier: null,
    reign: null,
  });
  const first = after(
    stateOf({
      name: "east",
      reign: reignOf({ lineage: { timeline: HISTORY.timeline, ancestors: [] } }),
    }),
    { kind: "add-link", linkId: LINK_ID, secret: "of-the-token", expiresAtMs: 5_000 },
    { kind: "update-link", linkId: LINK_ID, other: describeOwnSite(formed), secret: LINK_SECRET },
  );
  const theirs = defined(siteReportOf(first), "it has a link");
  const second = after(formed, {
    kind: "follow",
    operationId: "follow",
    headId: M1,
    systemIdentifier: first.systemIdentifier ?? "",
    address: "m1.test:5432",
    history: HISTORY,
    from: { link: { id: LINK_ID, secret: LINK_SECRET, other: describeOwnSite(first), theirs } },
  });
  return { first, second };
}

/** Of a server on which only `max_connections` may be about to change. */
export function limitsOf(running: number, wanted = running): SharedLimitValues {
  const others = Object.fromEntries(STANDBY_LIMITS.map((name) => [name, { running: 100, wanted: 100 }]));
  return { ...others, max_connections: { running, wanted } } as SharedLimitValues;
}
