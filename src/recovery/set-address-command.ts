/**
 * Implements `guacamole recover set-address`, which gives a stopped member the new addresses of the other
 * members after all hosts have moved at once.
 */
import type { MemberId } from "../base/ids.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { MovedMember, SetAddressRequest } from "../cli/members/recover-ports.ts";
import { type ClusterState, memberByName } from "../cluster/state.ts";
import { formatHostPort, parseHostPort } from "../config/host-port.ts";
import { withDataLock } from "../host/data-lock.ts";
import { type KnownPeer, recordPeerAddresses } from "../store/identity.ts";
import { storePaths } from "../store/marker.ts";
import { inspectStore } from "../store/recover.ts";
import { whyUnreadable } from "./recover-command.ts";

/**
 * Stores the other members' new peer addresses. Once the members have connected, each one reports its own
 * addresses, which replace the stored ones.
 */
export async function setAddresses({
  dataDir,
  addresses,
}: SetAddressRequest): Promise<Result<readonly MovedMember[], string>> {
  return withDataLock(dataDir, async () => {
    const { database } = storePaths(dataDir);
    const { identity, state, flaws } = inspectStore(database);
    if (identity === null || state === null || flaws.length > 0) return err(whyUnreadable(database, flaws));
    const moves = parseAddressChanges(state, identity.memberId, addresses);
    if (!moves.ok) return moves;
    const { moved, unknown } = moves.value;
    recordPeerAddresses(
      database,
      moved.map(({ id, address, insteadOf }) => ({ id, address, insteadOf })),
    );
    return ok([
      ...moved.map(({ name, address, insteadOf }) => ({ name, address, insteadOf })),
      ...unknown.map((name) => ({ name, address: null, insteadOf: null })),
    ]);
  });
}

interface AddressChanges {
  readonly moved: readonly (KnownPeer & { readonly name: string; readonly insteadOf: string })[];
  /**
   * The names that this member does not know. They are no error, because the same command is run on every
   * host, and some hosts may not have learned yet who joined last.
   */
  readonly unknown: readonly string[];
}

/**
 * Interprets the `NAME=ADDRESS` arguments as moves of the other members. The error is a message for the
 * operator.
 */
export function parseAddressChanges(
  state: ClusterState,
  selfId: MemberId,
  addresses: ReadonlyMap<string, string>,
): Result<AddressChanges, string> {
  const moved: AddressChanges["moved"][number][] = [];
  const unknown = [...addresses.keys()].filter((name) => memberByName(state, name) === undefined);
  if (unknown.length > 0 && unknown.length === addresses.size) {
    const names = state.members.map((each) => each.name).join(", ");
    return err(`there is no member '${unknown.join("' or '")}': the members are ${names}`);
  }
  for (const [name, text] of addresses) {
    const member = memberByName(state, name);
    if (member === undefined) continue;
    const address = withDefaultPort(text, member.peerAddress);
    if (address === null)
      return err(`'${text}' is not an address: write ${name}=10.0.0.1 or ${name}=10.0.0.1:8009`);
    // This member's own address is skipped, because it comes from the configuration file. The same command
    // therefore works on every host.
    if (member.id !== selfId) moved.push({ id: member.id, name, address, insteadOf: member.peerAddress });
  }
  return ok({ moved, unknown });
}

/**
 * Normalizes an address to `host:port`, or returns null if it is invalid. If `text` has no port, the port of
 * the member's known address is used.
 */
function withDefaultPort(text: string, knownAddress: string): string | null {
  const port = knownAddress.slice(knownAddress.lastIndexOf(":") + 1);
  const host = text.includes(":") && !text.startsWith("[") && text.split(":").length > 2 ? `[${text}]` : text;
  const parsed = parseHostPort(text) ?? parseHostPort(`${host}:${port}`);
  return parsed === null ? null : formatHostPort(parsed);
}
