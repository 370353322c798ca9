/**
 * Opens a connection to a member: completes the TLS handshake, checks the member's certificate, and waits for
 * its hello.
 */

import type { ClusterId, MemberId } from "../base/ids.ts";
import { err, type Result } from "../base/result.ts";
import { memberIdOf } from "../cluster/identity/common-name.ts";
import { CERTIFICATE_PROBABLY_REFUSED } from "../cluster/status/connection-failures.ts";
import { parseAddress } from "./address.ts";
import { Connection, type ConnectionEvents, type ConnectionLimits } from "./connection.ts";
import { type ForeignMember, foreignMemberOf } from "./foreign-member.ts";
import type { Hello } from "./hello.ts";
import { type Credentials, dialSecurely, type SecureSocket } from "./secure-socket.ts";

export interface DialOptions {
  readonly id: MemberId;
  /** The member's address, as host:port. */
  readonly address: string;
  readonly credentials: Credentials;
  readonly clusterId: ClusterId;
  /**
   * Returns this member's hello. It is called only after the TLS handshake, so that the hello has the current
   * end of the Raft log. If it returns null, the connection is not needed any more, and the attempt fails.
   */
  readonly hello: () => Hello | null;
  readonly deadlineMs: number;
  readonly limits: ConnectionLimits;
  /** Receives the socket if a member of another cluster answers. The attempt fails nevertheless. */
  readonly onStranger: (socket: SecureSocket, foreignMember: ForeignMember) => void;
  readonly events: Pick<ConnectionEvents, "onFrame" | "onCall" | "onContact" | "whyRefused"> & {
    /** Called once, when the connection is open. `onClosed` is called when it closes. */
    onOpen(connection: Connection): void;
    /**
     * Called once, instead of `onOpen`. If a different member of this cluster answered at the address,
     * `otherMemberId` is its id.
     */
    onFailed(reason: string, otherMemberId: MemberId | null): void;
    /**
     * Called once, after `onOpen`. `reason` is null if this side closed the connection although nothing was
     * wrong.
     */
    onClosed(connection: Connection, reason: string | null): void;
  };
}

/**
 * Returns the id of the member that the socket's verified certificate names, or an error if it names no
 * member of this cluster.
 */
export function memberIdOfSocket(socket: SecureSocket, clusterId: ClusterId): Result<MemberId, string> {
  const { subject } = socket.certificate;
  if (subject === undefined) return err("it presents no certificate");
  if (subject.O !== clusterId) return err(`its certificate belongs to cluster ${String(subject.O)}`);
  return memberIdOf(String(subject.CN));
}

/**
 * @returns a function that cancels the attempt, after which no callback is called. The function has no effect
 * once the connection is open or has failed.
 */
export function dialMember(options: DialOptions): () => void {
  const { id, address: addressText, credentials, clusterId, deadlineMs, limits, events } = options;
  let connection: Connection | null = null;
  let isSettled = false;
  let cancelDial = (): void => undefined;
  const finishAttempt = (reason: string | null, otherMemberId: MemberId | null = null): void => {
    if (isSettled) return;
    isSettled = true;
    clearTimeout(timer);
    cancelDial();
    connection?.close(null);
    if (reason !== null) events.onFailed(reason, otherMemberId);
  };
  const timer = setTimeout(() => {
    finishAttempt(`no ${connection === null ? "connection" : "hello"} within ${deadlineMs / 1_000} s`);
  }, deadlineMs);
  const onSecure = (socket: SecureSocket): void => {
    const peerId = memberIdOfSocket(socket, clusterId);
    if (!peerId.ok || peerId.value !== id || isSettled) {
      const foreignMember = isSettled ? null : foreignMemberOf(socket, clusterId);
      if (foreignMember === null) socket.destroy();
      else options.onStranger(socket, foreignMember);
      if (!peerId.ok) finishAttempt(peerId.error);
      else if (peerId.value !== id)
        finishAttempt(`member ${peerId.value} answers at ${addressText}`, peerId.value);
      return;
    }
    const hello = options.hello();
    if (hello === null) {
      socket.destroy();
      finishAttempt("it is not needed any more");
      return;
    }
    let isOpen = false;
    const connectionEvents: ConnectionEvents = {
      onFrame: events.onFrame,
      onCall: events.onCall,
      onContact: events.onContact,
      whyRefused: (peerHello) => events.whyRefused?.(peerHello) ?? null,
      onOpen: (opened) => {
        clearTimeout(timer);
        isSettled = true;
        isOpen = true;
        events.onOpen(opened);
      },
      onClose: (closed, reason) => {
        if (isOpen) events.onClosed(closed, reason);
        else if (reason !== null)
          finishAttempt(socket.wasClosedByPeer ? CERTIFICATE_PROBABLY_REFUSED : reason);
      },
    };
    connection = new Connection(socket, id, hello, connectionEvents, limits);
  };
  const address = parseAddress(addressText);
  if (address.ok)
    cancelDial = dialSecurely(address.value, credentials, { onSecure, onFailed: finishAttempt });
  // The failure is deferred, because no callback may be called before this function returns.
  else setImmediate(() => finishAttempt(address.error));
  return () => finishAttempt(null);
}
