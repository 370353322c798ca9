/** The state of a member's outgoing connection to another member, which lasts across reconnections. */
import type { MemberId } from "../base/ids.ts";
import type { Connection } from "./connection.ts";

/** The initial delay before a member is dialed again. */
export const REDIAL_MS_MIN = 50;

export interface PeerAddress {
  readonly id: MemberId;
  /** The member's address, as host:port. */
  readonly address: string;
  /** The address from which the member has moved. It is dialed alternately with `address`. */
  readonly formerAddress?: string;
}

/** The outgoing connection to one member, and the attempts to open it. */
export interface PeerLink {
  readonly id: MemberId;
  peer: PeerAddress;
  /**
   * True if the link was created because this member answered at an address at which a different member was
   * expected.
   */
  readonly isDiscovered: boolean;
  /** The address of the current or the next connection attempt. */
  address: string;
  outgoing: Connection | null;
  /** Cancels the current connection attempt. Null if no attempt is running. */
  cancelDial: (() => void) | null;
  /**
   * True once the current attempt has sent its hello. On receiving the hello, the peer closes the previous
   * connection, which is then no failure.
   */
  hasSentHello: boolean;
  /**
   * When the first Raft message was sent to the member since data last arrived from it. Null if none has been
   * sent since.
   */
  unansweredSinceMs: number | null;
  redialTimer: ReturnType<typeof setTimeout> | null;
  redialMs: number;
  /** The value that was last reported to `onConnected`. */
  isConnected: boolean;
  /**
   * True after the member's incoming connection was lost. The member is then reported as disconnected until
   * data arrives from it, or a new connection opens.
   */
  isIncomingLost: boolean;
  /**
   * The failures that were logged since the last successful connection. Each is logged once, so that a dead
   * member does not fill the log.
   */
  readonly loggedFailures: Set<string>;
  /** Why the latest attempt failed, or the connection closed. Null while the connection works. */
  failure: string | null;
}

/**
 * Checks whether the link has no connection, or one with an unanswered ping. A silent connection may be
 * waiting for TCP's next retransmission, which can take up to twice as long as the outage. A new connection
 * does not wait for that.
 */
export function needsDial({ outgoing }: PeerLink): boolean {
  return outgoing === null || outgoing.isAwaited;
}

/** Checks whether `candidateAddress` is the current or the former address of one of `peers`. */
export function isAddressOfAnyPeer(candidateAddress: string, peers: readonly PeerAddress[]): boolean {
  return peers.some(
    ({ address, formerAddress }) => candidateAddress === address || candidateAddress === formerAddress,
  );
}

/** @param isDiscovered whether the member answered at an address at which a different member was expected. */
export function newPeerLink(peer: PeerAddress, isDiscovered: boolean): PeerLink {
  return {
    id: peer.id,
    peer,
    isDiscovered,
    address: peer.address,
    outgoing: null,
    cancelDial: null,
    hasSentHello: false,
    unansweredSinceMs: null,
    redialTimer: null,
    redialMs: REDIAL_MS_MIN,
    isConnected: false,
    isIncomingLost: false,
    loggedFailures: new Set(),
    failure: null,
  };
}
