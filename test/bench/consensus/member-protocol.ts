/** What the benchmark says to a process that runs one member's consensus. */

import type { LogIndex, MemberId } from "../../../src/base/ids.ts";
import type { ConfigTarget, RaftStatus } from "../../../src/cluster/consensus.ts";
import type { CertificateAuthority } from "../../../src/cluster/identity/authority-change.ts";
import type { WorkerStart } from "../../../src/consensus/worker-protocol.ts";
import type { PeerCredentials } from "../../../src/peer/transport-options.ts";
import type { KnownPeer } from "../../../src/store/identity.ts";
import type { Load } from "./closed-loop.ts";

/** Where a member lives and who it is. */
export interface MemberSetup {
  readonly name: string;
  readonly memberId: MemberId;
  readonly databasePath: string;
  readonly credentials: PeerCredentials;
  /** host:port. */
  readonly listen: string;
  readonly seed: number;
  readonly limits: NonNullable<WorkerStart["limits"]>;
}

/** What a member needs to know before its log says it. */
export interface Admission {
  readonly promotableFrom: LogIndex;
  readonly peers: readonly KnownPeer[];
}

export type MemberRequest =
  | { readonly type: "form"; readonly setup: MemberSetup; readonly authority: CertificateAuthority }
  | { readonly type: "join"; readonly setup: MemberSetup; readonly admission: Admission }
  /** Again, after its process ended. */
  | { readonly type: "start"; readonly setup: MemberSetup }
  /** To the leader. Answered with an `Admission`. */
  | { readonly type: "admit"; readonly setup: Pick<MemberSetup, "name" | "memberId" | "listen"> }
  | { readonly type: "configure"; readonly target: ConfigTarget }
  /** Answered with a `MemberLook`. */
  | { readonly type: "look" }
  /** Answered with a `Seen`. */
  | { readonly type: "load"; readonly kind: "write" | "read"; readonly load: Load }
  /** Answered once this many commands were applied here. */
  | { readonly type: "fill"; readonly count: number }
  /** One command, through whoever leads; answered once it was applied. */
  | { readonly type: "commit" };

export interface MemberLook {
  readonly raft: RaftStatus;
  readonly appliedIndex: LogIndex;
}
