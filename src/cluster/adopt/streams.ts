/** Finds out which host's standby a row of `pg_stat_replication` belongs to. */

import { isLoopback } from "../../base/ip-network.ts";
import type { AdoptionHost } from "./host.ts";
import type { Sender } from "./replication-facts.ts";

/**
 * Checks whether `sender`, a row of `pg_stat_replication` on `upstream`, is the connection of the standby on
 * `host`. The `application_name` is not enough, because all standbys may have the same one.
 */
export function isStreamOf(host: AdoptionHost, upstream: AdoptionHost, sender: Sender): boolean {
  const [standbyFacts, upstreamFacts] = [host.facts.replication, upstream.facts.replication];
  if (standbyFacts?.receiver == null || upstreamFacts === null || host === upstream) return false;
  // Only the first word of the name is compared, up to 63 characters. PostgreSQL truncates long names, and
  // the WAL receiver's connection string does not show where a name with spaces ends.
  if (sender.name.split(" ")[0] !== standbyFacts.receiver.name.split(" ")[0]?.slice(0, 63)) return false;
  const isSameMachine = standbyFacts.addresses.join() === upstreamFacts.addresses.join();
  if (isSameMachine) return standbyFacts.receiver.port === upstreamFacts.port;
  return (
    sender.address !== null && !isLoopback(sender.address) && standbyFacts.addresses.includes(sender.address)
  );
}

/**
 * Returns the host from whose server the standby on `host` streams. Returns null if it streams from none of
 * `hosts` at present.
 */
export function upstreamHostOf(host: AdoptionHost, hosts: readonly AdoptionHost[]): AdoptionHost | null {
  const isUpstream = (upstream: AdoptionHost) =>
    upstream.facts.replication?.senders.some((each) => each.isStandby && isStreamOf(host, upstream, each));
  return hosts.find(isUpstream) ?? null;
}
