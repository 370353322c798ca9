/** What members of one simulated cluster propose, in order: the writing side of the recorded logs. No clock, no chance. */
import type { ClusterId, Epoch, Generation, MemberId, TimelineId } from "../../../src/base/ids.ts";
import type { Lsn, Position } from "../../../src/base/lsn.ts";
import type { Change, Command, RequestOrigin } from "../../../src/cluster/command.ts";
import type { ClientSession } from "../../../src/cluster/command-codec.ts";
import { DEFAULT_TAGS, type Member } from "../../../src/cluster/member.ts";
import { type ClusterSpec, DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";

export type EntryRequest =
  | { readonly kind: "open-session"; readonly client: string }
  | { readonly kind: "command"; readonly command: Command; readonly session: ClientSession | null };

/** The wall clock of the first command. */
export const START_MS = 1_800_000_000_000;
export const FOR_EVER_MS = START_MS * 2;
export const LONG_PAST_MS = START_MS / 2;

/** How a command is proposed, where that matters. */
export interface How {
  readonly by?: string;
  readonly atMs?: number;
  readonly id?: string;
  readonly asked?: RequestOrigin;
  readonly session?: ClientSession;
}

export class Life {
  /** So many commands are applied in one transaction of the store. */
  readonly perTransaction: number;
  readonly #requests: EntryRequest[] = [];

  constructor(perTransaction = 1) {
    this.perTransaction = perTransaction;
  }

  get requests(): readonly EntryRequest[] {
    return this.#requests;
  }

  /** Somebody proposes these, a second apart. */
  says(how: How, ...changes: readonly Change[]): this {
    for (const change of changes) {
      const count = this.#requests.length + 1;
      const { by = "leader", id = `c${count}`, atMs = START_MS + count * 1_000, asked, session = null } = how;
      const command: Command = { id, atMs, by, change, ...(asked === undefined ? {} : { asked }) };
      this.#requests.push({ kind: "command", command, session });
    }
    return this;
  }

  leader(...changes: readonly Change[]): this {
    return this.says({}, ...changes);
  }

  /** Through the API, so that the audit trail has it. */
  ann(...changes: readonly Change[]): this {
    return this.says({ by: "t-ann", asked: ASKED }, ...changes);
  }

  opensSession(client: string): this {
    this.#requests.push({ kind: "open-session", client });
    return this;
  }
}

export const ASKED: RequestOrigin = {
  address: "10.0.0.7",
  request: "POST /v1/it",
  reason: "INC-4711",
  member: id(1),
};

export const CLUSTER = "11111111-1111-4111-8111-111111111111" as ClusterId;

export function id(number: number): MemberId {
  return `00000000-0000-4000-8000-${String(number).padStart(12, "0")}` as MemberId;
}

export const epoch = (number: number): Epoch => number as Epoch;
export const generation = (number: number): Generation => number as Generation;
export const timeline = (number: number): TimelineId => number as TimelineId;
export const position = (line: number, lsn: number): Position => ({
  timeline: timeline(line),
  lsn: lsn as Lsn,
});

export function member(number: number, name = `m${number}`, kind: Member["kind"] = "data"): Member {
  return {
    id: id(number),
    name,
    kind,
    apiAddress: `10.0.0.${number}:8008`,
    peerAddress: `10.0.0.${number}:8009`,
    postgresAddress: `10.0.0.${number}:5432`,
    tags: DEFAULT_TAGS,
    data: "none",
  };
}

export function formed(featureLevel = 4, spec: ClusterSpec = DEFAULT_SPEC): Change {
  return {
    kind: "form",
    clusterId: CLUSTER,
    name: "orders",
    spec,
    authority: { certificatePem: "first authority", privateKeyPem: "first key" },
    member: member(1),
    token: { id: "t-first", secretHash: "00", scope: "admin", createdAtMs: START_MS },
    featureLevel,
  };
}

/** A join token, and the member that uses it. */
export function joined(newcomer: Member, replaces?: MemberId): readonly Change[] {
  const joinTokenId = `j-${newcomer.id.slice(-4)}`;
  return [joinToken(joinTokenId, replaces), { kind: "add-member", member: newcomer, joinTokenId }];
}

export function joinToken(tokenId: string, replaces?: MemberId, expiresAtMs = FOR_EVER_MS): Change {
  return {
    kind: "create-join-token",
    tokenId,
    secretHash: "01",
    expiresAtMs,
    ...(replaces === undefined ? {} : { replaces }),
  };
}

export function initialized(number = 1): readonly Change[] {
  return [
    {
      kind: "initialize",
      memberId: id(number),
      operationId: "op-init",
      options: { encoding: "UTF8", locale: "C" },
    },
    { kind: "record-system", memberId: id(number), systemIdentifier: "7300000000000000001" },
  ];
}

/** The reign after `previous`, with these members as its cohort. */
export function appointed(
  number: number,
  previous: number,
  standbys: readonly number[],
  more: Partial<Extract<Change, { kind: "appoint" }>> = {},
): Extract<Change, { kind: "appoint" }> {
  return {
    kind: "appoint",
    memberId: id(number),
    previousEpoch: epoch(previous),
    cohort: { standbyIds: standbys.map(id), k: standbys.length === 0 ? 0 : 1 },
    position: previous === 0 ? null : position(previous, previous * 16_777_216),
    timelines: [],
    reason: previous === 0 ? "initialized" : "most-advanced",
    passedOver: [],
    ...more,
  };
}

export function promoted(number: number): Change {
  return { kind: "record-lineage", epoch: epoch(number), timeline: timeline(number), ancestors: [] };
}

export function fenced(number: number, reason = "primary-silent", preferred: number | null = null): Change {
  return {
    kind: "fence",
    epoch: epoch(number),
    reason,
    preferredId: preferred === null ? null : id(preferred),
    evidence: [`the primary of epoch ${number} is silent`],
    detectionMs: 400,
  };
}
