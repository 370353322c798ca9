/** The work that a route and the schedule both begin: it asks hosts for facts, calls a decision, and passes the job to one host. */
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { Ask } from "../cluster/host-calls.ts";
import type { Member } from "../cluster/member.ts";
import type { ClusterSnapshot } from "../decision/cluster-snapshot.ts";
import type { Decided } from "../decision/refused.ts";

export interface Dispatcher {
  readonly snapshot: () => ClusterSnapshot;
  readonly ask: Ask;
  readonly newId: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

export interface PlannedJob<Answer = unknown> {
  readonly member: Member;
  /** Has the member begin. A second call for the same operation begins nothing. Without an id, the job could not be recorded. */
  begin(operation: { readonly operationId?: string }): Promise<Decided<Answer>>;
}
