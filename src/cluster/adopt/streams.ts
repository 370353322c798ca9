/** Which host's server is behind a row of `pg_stat_replication`. */
import type { TakeoverHost } from "./host.ts";
import type { Sender } from "./replication-facts.ts";

/** Whether the standby on `host` is the one that `upstream` sends to. Names alone prove nothing: all standbys may have the same. */
export function isStreamOf(host: TakeoverHost, upstream: TakeoverHost, sender: Sender): boolean {
  const [own, theirs] = [host.facts.replication, upstream.facts.replication];
  if (own?.receiver == null || theirs === null || host === upstream) return false;
  // PostgreSQL cuts long names, and a receiver's connection string does not show where one with blanks ends.
  if (sender.name.split(" ")[0] !== own.receiver.name.split(" ")[0]?.slice(0, 63)) return false;
  const isSameMachine = own.addresses.join() === theirs.addresses.join();
  if (isSameMachine) return own.receiver.port === theirs.port;
  return sender.address !== null && !isLoopback(sender.address) && own.addresses.includes(sender.address);
}

/** The host whose server feeds the standby on `host`. Null: none of them does now. */
export function feederOf(host: TakeoverHost, hosts: readonly TakeoverHost[]): TakeoverHost | null {
  const feeds = (upstream: TakeoverHost) =>
    upstream.facts.replication?.senders.some((each) => each.isStandby && isStreamOf(host, upstream, each));
  return hosts.find(feeds) ?? null;
}

function isLoopback(address: string): boolean {
  return address.startsWith("127.") || address === "::1";
}
