/**
 * Lets a removed member report that it has erased the cluster's secrets. The other members accept no
 * proposals or calls from a removed member, so the report is a flag in its hello.
 */
import type { MemberId } from "../base/ids.ts";
import { DEFAULT_CONNECTION_LIMITS } from "./connection.ts";
import { dialMember } from "./dial-member.ts";
import { type Hello, helloOf } from "./hello.ts";
import type { Credentials } from "./secure-socket.ts";

/** The call by which the receiving member's Raft thread passes the report on to its main thread. */
export const ERASED_METHOD = "peer.erased";

const DEADLINE_MS = 2_000;

export interface ErasureReport extends Pick<Hello, "clusterId" | "memberId" | "recoveryEpoch"> {
  readonly members: readonly { readonly id: MemberId; readonly peerAddress: string }[];
  readonly credentials: Credentials;
}

/**
 * Sends the report once to each other member. Resolves when every member has closed the connection, has timed
 * out, or is unreachable.
 */
export async function reportErased({ members, credentials, ...sender }: ErasureReport): Promise<void> {
  const hello: Hello = { ...helloOf(sender, "bulk"), isErased: true };
  const reportTo = ({ id, peerAddress }: ErasureReport["members"][number]) =>
    new Promise<void>((resolve) => {
      const [finish, ignore] = [() => resolve(), () => undefined];
      dialMember({
        ...{ id, address: peerAddress, credentials, clusterId: sender.clusterId, hello: () => hello },
        ...{ deadlineMs: DEADLINE_MS, limits: DEFAULT_CONNECTION_LIMITS },
        onStranger: (socket) => socket.destroy(),
        events: {
          ...{
            onFrame: ignore,
            onContact: ignore,
            onCall: async () => null,
            onFailed: finish,
            onClosed: finish,
          },
          onOpen: () => void setTimeout(finish, DEADLINE_MS),
        },
      });
    });
  await Promise.all(members.filter(({ id }) => id !== sender.memberId).map(reportTo));
}
