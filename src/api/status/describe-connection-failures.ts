/** Quotes why connections between members fail, for the warnings about members that cannot be reached. */
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import { currentStatusOf } from "../../cluster/monitoring/current-status.ts";
import { memberName } from "../../cluster/state.ts";
import { mayComeFromClock } from "../../cluster/status/connection-failures.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";

export interface QuotedFailures {
  /** Sentences to append to a warning's text, each after a space. Empty if no reason is known. */
  readonly quote: string;
  /** The advice with which the warning's hint starts, followed by a space. Empty unless a certificate is refused. */
  readonly clockHint: string;
}

/** Quotes why the observer cannot connect to these members. An outdated status of the observer is not quoted. */
export function quoteConnectionFailures(
  snapshot: ClusterSnapshot,
  observerId: MemberId,
  members: readonly Member[],
): QuotedFailures {
  const status =
    observerId === snapshot.selfId ? statusOf(snapshot, observerId) : currentStatusOf(snapshot, observerId);
  const failures = members.flatMap(({ id, name }) => {
    const reason = status?.connectionFailures?.[id];
    return reason === undefined ? [] : [{ name, reason }];
  });
  const observer = memberName(snapshot.state, observerId);
  const namesOf = (some: typeof failures) => some.map(({ name }) => name).join(", ");
  const sentences = [...Map.groupBy(failures, ({ reason }) => reason)].map(
    ([reason, group]) => ` The last connection from ${observer} to ${namesOf(group)} failed: ${reason}.`,
  );
  const suspects = namesOf(failures.filter(({ reason }) => mayComeFromClock(reason)));
  return {
    quote: sentences.join(""),
    clockHint:
      suspects === ""
        ? ""
        : `First compare the clocks of ${observer}, ${suspects} ('date -u'): a host with a wrong clock refuses valid certificates, and 'guacamole status' on that host quotes why. Once the clock is right, the members connect by themselves. `,
  };
}
