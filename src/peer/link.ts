/** What a member knows of its connection to another one. */
import type { MemberId } from "../base/ids.ts";
import type { Connection } from "./connection.ts";

/** The first pause before a member is dialed again. */
export const REDIAL_MS_MIN = 50;

export interface PeerAddress {
  readonly id: MemberId;
  /** host:port. */
  readonly address: string;
  /** Tried in turn with `address`. */
  readonly formerAddress?: string;
}

/** The connections to one member. */
export interface Link {
  readonly id: MemberId;
  peer: PeerAddress;
  /** It was met where another member is expected. */
  readonly isMet: boolean;
  /** Of the present or the next attempt. */
  address: string;
  outgoing: Connection | null;
  /** Gives up the present attempt. */
  dialing: (() => void) | null;
  /** The present attempt has sent its hello, at which the other side closes the connection before it. */
  isGreeting: boolean;
  /** When the first of Raft's messages was sent since the member was last heard. Null: none was. */
  unansweredSinceMs: number | null;
  redialTimer: ReturnType<typeof setTimeout> | null;
  redialMs: number;
  /** As last reported to `onConnected`. */
  isConnected: boolean;
  /** The incoming connection was lost. The outgoing one counts again once data arrives. */
  isDoubtful: boolean;
  /** What was logged since it was connected last, so that a dead member does not fill the log. */
  readonly complaints: Set<string>;
}

/** A connection that is silent may wait for TCP's next try, which comes up to twice as late as an outage ends. A new one does not. */
export function needsDial({ outgoing }: Link): boolean {
  return outgoing === null || outgoing.isAwaited;
}

/** Whether one of these members is looked for at that address. */
export function isExpectedAt(place: string, peers: readonly PeerAddress[]): boolean {
  return peers.some(({ address, formerAddress }) => place === address || place === formerAddress);
}

/** @param isMet it answers where another member is expected. */
export function newLink(peer: PeerAddress, isMet: boolean): Link {
  return {
    id: peer.id,
    peer,
    isMet,
    address: peer.address,
    outgoing: null,
    dialing: null,
    isGreeting: false,
    unansweredSinceMs: null,
    redialTimer: null,
    redialMs: REDIAL_MS_MIN,
    isConnected: false,
    isDoubtful: false,
    complaints: new Set(),
  };
}
