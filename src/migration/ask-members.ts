/** Finds out which of the other members are running, and what they run. */
import type { MemberId } from "../base/ids.ts";
import { DEFAULT_CONNECTION_LIMITS } from "../peer/connection.ts";
import { dialMember } from "../peer/dial-member.ts";
import { type Hello, helloOf } from "../peer/hello.ts";
import type { Credentials } from "../peer/secure-socket.ts";
import type { StoreIdentity } from "../store/identity.ts";

const DEADLINE_MS = 3_000;

/** Resolves to null if the member does not answer. */
export function helloOfMember(
  member: { readonly id: MemberId; readonly address: string },
  self: StoreIdentity,
  credentials: Credentials,
): Promise<Hello | null> {
  return new Promise<Hello | null>((resolve) => {
    const ignore = () => undefined;
    dialMember({
      id: member.id,
      address: member.address,
      credentials,
      clusterId: self.clusterId,
      // The other side takes a bulk connection neither as a sign of life nor as a second process of this member.
      hello: () => helloOf(self, "bulk"),
      deadlineMs: DEADLINE_MS,
      limits: DEFAULT_CONNECTION_LIMITS,
      onStranger: (socket) => socket.destroy(),
      events: {
        onOpen: (connection) => {
          resolve(connection.hello);
          connection.close(null);
        },
        onFailed: () => resolve(null),
        onFrame: ignore,
        onContact: ignore,
        onClosed: ignore,
        onCall: async () => null,
      },
    });
  });
}
