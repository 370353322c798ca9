/**
 * The types for launching a job that both an API route and a schedule can start. A launch asks hosts for
 * facts, calls a decision, and passes the job to one host.
 */
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { CallHost } from "../cluster/host-calls.ts";
import type { Member } from "../cluster/member.ts";
import type { ClusterSnapshot } from "../decision/cluster-snapshot.ts";
import type { ChoiceOrRefusal } from "../decision/refused.ts";

/** The ports that launching a job needs. */
export interface JobLaunchPorts {
  readonly snapshot: () => ClusterSnapshot;
  readonly ask: CallHost;
  readonly newId: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

/** A job whose host has been chosen, and that has not been started yet. */
export interface PlannedJob<Answer = unknown> {
  readonly member: Member;
  /**
   * Asks the member to start the job. A second call for the same operation starts nothing. `operationId` is
   * absent if the job could not be recorded as an operation.
   */
  begin(operation: { readonly operationId?: string }): Promise<ChoiceOrRefusal<Answer>>;
}
