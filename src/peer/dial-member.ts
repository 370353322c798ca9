/** Opens a connection to a member: TLS, the check of its certificate, and its hello. */

import type { ClusterId, MemberId } from "../base/ids.ts";
import { err, type Result } from "../base/result.ts";
import { memberIdOf } from "../cluster/identity/common-name.ts";
import { parseAddress } from "./address.ts";
import { Connection, type ConnectionEvents, type ConnectionLimits } from "./connection.ts";
import type { Hello } from "./hello.ts";
import { type Credentials, dialSecurely, type SecureSocket } from "./secure-socket.ts";
import { type Stranger, strangerAt } from "./stranger.ts";

export interface DialOptions {
  readonly id: MemberId;
  /** host:port. */
  readonly address: string;
  readonly credentials: Credentials;
  readonly clusterId: ClusterId;
  /** Asked when the connection is secure, so that it tells of the present log. Null: the connection is not needed any more, and fails. */
  readonly hello: () => Hello | null;
  readonly deadlineMs: number;
  readonly limits: ConnectionLimits;
  /** Takes over the socket if a member of another cluster answers. The attempt fails all the same. */
  readonly onStranger: (socket: SecureSocket, stranger: Stranger) => void;
  readonly events: Pick<ConnectionEvents, "onFrame" | "onCall" | "onHeard"> & {
    /** Called once. Later `onClosed` reports the end. */
    onOpen(connection: Connection): void;
    /** Once, instead of `onOpen`. `other` is the member of this cluster that answers there instead. */
    onFailed(reason: string, other: MemberId | null): void;
    /** Called once, after `onOpen`. `reason` is null if this side closed the connection. */
    onClosed(connection: Connection, reason: string | null): void;
  };
}

/** The member that the verified certificate names. */
export function whoIs(socket: SecureSocket, clusterId: ClusterId): Result<MemberId, string> {
  const { subject } = socket.certificate;
  if (subject === undefined) return err("it presents no certificate");
  if (subject.O !== clusterId) return err(`its certificate belongs to cluster ${String(subject.O)}`);
  return memberIdOf(String(subject.CN));
}

/**
 * @returns a function that gives up the attempt. After it no callback is called. It has no effect once the connection is open or has
 *   failed.
 */
export function dialMember(options: DialOptions): () => void {
  const { id, address: text, credentials, clusterId, deadlineMs, limits, events } = options;
  let connection: Connection | null = null;
  let isOver = false;
  let abandon = (): void => undefined;
  const end = (reason: string | null, other: MemberId | null = null): void => {
    if (isOver) return;
    isOver = true;
    clearTimeout(timer);
    abandon();
    connection?.close(null);
    if (reason !== null) events.onFailed(reason, other);
  };
  const timer = setTimeout(() => {
    end(`no ${connection === null ? "connection" : "hello"} within ${deadlineMs / 1_000} s`);
  }, deadlineMs);
  const onSecure = (socket: SecureSocket): void => {
    const who = whoIs(socket, clusterId);
    if (!who.ok || who.value !== id || isOver) {
      const stranger = isOver ? null : strangerAt(socket, clusterId);
      if (stranger === null) socket.destroy();
      else options.onStranger(socket, stranger);
      if (!who.ok) end(who.error);
      else if (who.value !== id) end(`member ${who.value} answers at ${text}`, who.value);
      return;
    }
    const hello = options.hello();
    if (hello === null) {
      socket.destroy();
      end("it is not needed any more");
      return;
    }
    let isOpen = false;
    const connectionEvents: ConnectionEvents = {
      onFrame: events.onFrame,
      onCall: events.onCall,
      onHeard: events.onHeard,
      onOpen: (opened) => {
        clearTimeout(timer);
        isOver = true;
        isOpen = true;
        events.onOpen(opened);
      },
      onClose: (closed, reason) => {
        if (isOpen) events.onClosed(closed, reason);
        else if (reason !== null) end(reason);
      },
    };
    connection = new Connection(socket, id, hello, connectionEvents, limits);
  };
  const address = parseAddress(text);
  if (address.ok) abandon = dialSecurely(address.value, credentials, { onSecure, onFailed: end });
  // No callback is called before this function returns, whatever is wrong.
  else setImmediate(() => end(address.error));
  return () => end(null);
}
