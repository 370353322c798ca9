/** Forms a cluster, joins one, and admits other members to it. */
import { formatToken, hashSecret, parseJoinToken } from "../../api/http/credential.ts";
import type {
  Admission,
  AdmitRequest,
  FormedCluster,
  FormRequest,
  JoinedCluster,
  JoinRequest,
  Refusal,
} from "../../api/http/ports.ts";
import { refusalText } from "../../api/http/refusal-sentences.ts";
import { requestAdmission } from "../../api/members/request-admission.ts";
import type { Clock } from "../../base/clock.ts";
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { apply } from "../../cluster/apply.ts";
import type { Command } from "../../cluster/command.ts";
import { encodeCommand } from "../../cluster/command-codec.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { FEATURE_LEVEL } from "../../cluster/feature-level.ts";
import { commonNameOf } from "../../cluster/identity/common-name.ts";
import { trustedAuthorities } from "../../cluster/identity/trusted-authorities.ts";
import type { Member, MemberAddresses } from "../../cluster/member.ts";
import { DEFAULT_POOLER, withChosenMode } from "../../cluster/pooler/pooler-spec.ts";
import { NEW_CLUSTER_CACHE, NEW_CLUSTER_SPEC } from "../../cluster/spec/spec.ts";
import type { Endpoint, MemberConfig } from "../../config/config.ts";
import { createAuthority, createKeyAndRequest, signMemberRequest } from "../../peer/certificates.ts";
import { bootstrapEntries } from "../../raft/node.ts";
import { createStoreForNewCluster, joinStore, loadIdentity } from "../../store/identity.ts";
import { storePaths } from "../../store/marker.ts";
import { type MemberTls, writeMemberTls } from "../../store/member-files.ts";
import { newId, newSecret } from "../../system/system-random.ts";
import type { MemberProcessOptions } from "../member-options.ts";
import type { ListenLocations } from "./listen-locations.ts";

const ADMIT_DEADLINE_MS = 10_000;

/**
 * The result of forming or joining a cluster: what the control plane needs in order to start, and the answer
 * for the caller.
 */
export interface Membership<Answer> {
  readonly memberId: MemberId;
  /**
   * The member only replays the Raft log up to this index, and answers no requests from that outdated state.
   */
  readonly readyFromIndex: LogIndex;
  /** How many times the Raft group has been recovered from a single survivor. */
  readonly recoveryEpoch: number;
  readonly told: Answer;
  /** Writes the membership to this host's disk. It may be called again after it has thrown. */
  store(): void;
}

/** Creates a cluster with only this member. */
export async function formCluster(
  { config, clock, log }: MemberProcessOptions,
  { clusterName, requiresTls, asked }: FormRequest,
): Promise<Result<Membership<FormedCluster>, Refusal>> {
  const clusterId = newId() as ClusterId;
  const memberId = newId() as MemberId;
  const authority = await createAuthority(clusterId, clock.wallMs());
  const key = await createKeyAndRequest(commonNameOf(memberId));
  const subject = { memberId, name: config.name, hosts: certificateHostsOf(config) };
  const signed = await signMemberRequest(authority, key.csrPem, subject, clock.wallMs());
  if (!signed.ok) return err(refusal(409, "certificate", signed.error));
  const caPem = authority.certificatePem;
  const tls = { caPem, certificatePem: signed.value, privateKeyPem: key.privateKeyPem };
  const token = { id: newId().slice(0, 8), secret: newSecret() };
  const command: Command = {
    id: newId(),
    atMs: clock.wallMs(),
    by: "local",
    change: {
      kind: "form",
      clusterId,
      name: clusterName,
      spec: {
        ...NEW_CLUSTER_SPEC,
        cache: NEW_CLUSTER_CACHE,
        pooler: withChosenMode(DEFAULT_POOLER, config.firstPoolMode ?? DEFAULT_POOLER.mode),
      },
      authority,
      member: memberFromConfig(config, memberId),
      token: {
        id: token.id,
        secretHash: hashSecret(token.secret),
        scope: "admin",
        createdAtMs: clock.wallMs(),
      },
      featureLevel: FEATURE_LEVEL,
      ...(requiresTls ? { requiresTls: "everywhere" } : {}),
    },
    asked: { ...asked, member: memberId },
  };
  const entries = bootstrapEntries(memberId, encodeCommand(command));
  const store = () =>
    createStoreWithTlsFiles(config, memberId, tls, (databasePath) => {
      createStoreForNewCluster({ databasePath, clusterId, memberId, entries, rules: { apply } });
      log.info("member.formed", { clusterId, memberId, clusterName });
    });
  const answer = { clusterId, memberId, token: formatToken(token), caPem };
  return ok({ memberId, readyFromIndex: 0 as LogIndex, recoveryEpoch: 0, told: answer, store });
}

/** Asks a member of the cluster to admit this one. */
export async function joinCluster(
  { config, log }: MemberProcessOptions,
  request: JoinRequest,
): Promise<Result<Membership<JoinedCluster>, Refusal>> {
  const token = parseJoinToken(request.token);
  if (!token.ok) return err(refusal(422, "invalid-request", token.error));
  const { csrPem, privateKeyPem } = await createKeyAndRequest(config.name);
  const { apiAddress, peerAddress, postgresAddress, kind, tags } = memberFromConfig(
    config,
    newId() as MemberId,
  );
  const admitted = await requestAdmission({
    address: request.address,
    token: token.value,
    expectedName: request.expectedName,
    joiner: {
      csrPem,
      name: config.name,
      hosts: [...certificateHostsOf(config)],
      addresses: { api: apiAddress, peer: peerAddress, postgres: postgresAddress },
      kind,
      tags,
    },
  });
  if (!admitted.ok) return admitted;
  const { clusterName, caPem, certificatePem, trustedPem = caPem, recoveryEpoch = 0 } = admitted.value;
  const clusterId = admitted.value.clusterId as ClusterId;
  const memberId = admitted.value.memberId as MemberId;
  const promotableFrom = admitted.value.promotableFrom as LogIndex;
  const peers = admitted.value.peers.map((peer) => ({ id: peer.id as MemberId, address: peer.address }));
  const store = () =>
    createStoreWithTlsFiles(
      config,
      memberId,
      { caPem: trustedPem, certificatePem, privateKeyPem },
      (databasePath) => {
        joinStore({ databasePath, clusterId, memberId, promotableFrom, peers, recoveryEpoch });
        log.info("member.joined", { clusterId, memberId, clusterName, address: request.address });
      },
    );
  const answer = { clusterId, clusterName, memberId };
  return ok({ memberId, readyFromIndex: promotableFrom, recoveryEpoch, told: answer, store });
}

/** Writes the member's TLS files and creates its store. Does nothing if an earlier call has succeeded. */
export function createStoreWithTlsFiles(
  { dataDir }: MemberConfig,
  memberId: MemberId,
  tls: Omit<MemberTls, "revocationsPem">,
  createStore: (databasePath: string) => void,
): void {
  const { database } = storePaths(dataDir);
  const stored = loadIdentity(database);
  if (stored?.memberId === memberId) return;
  // If the store belongs to another member, that member's keys are not overwritten, and `createStore`
  // refuses. No revocation list is written, because it arrives with the cluster state before PostgreSQL gets
  // any certificate.
  if (stored === null) writeMemberTls(dataDir, { ...tls, revocationsPem: null });
  createStore(database);
}

/**
 * Admits a joining host: signs its certificate, and adds it to the cluster state. Any member can do that,
 * because the CA's key and the join tokens are in the cluster state.
 */
export async function admitMember(
  consensus: Consensus,
  clock: Clock,
  recoveryEpoch: number,
  request: AdmitRequest,
): Promise<Result<Admission, Refusal>> {
  const memberId = newId() as MemberId;
  const { authority, clusterId, name: clusterName } = consensus.state;
  const subject = { memberId, name: request.name, hosts: request.hosts, clusterId };
  // If this host's clock is far behind, a year from now may already be over for the other hosts. So the new
  // certificate lasts at least as long as those of the present members.
  const latestEndMs = Math.max(
    0,
    ...[...consensus.observations.values()].map(({ status }) => status.certificates?.memberEndsAtMs ?? 0),
  );
  const signed = await signMemberRequest(authority, request.csrPem, subject, clock.wallMs(), latestEndMs);
  if (!signed.ok) return err(refusal(422, "invalid-request", signed.error));
  const member: Member = {
    id: memberId,
    name: request.name,
    kind: request.kind,
    apiAddress: request.addresses.api,
    peerAddress: request.addresses.peer,
    postgresAddress: request.addresses.postgres,
    tags: request.tags,
    data: "none",
  };
  const command: Command = {
    id: newId(),
    atMs: clock.wallMs(),
    by: `join-token ${request.tokenId}`,
    change: { kind: "add-member", member, joinTokenId: request.tokenId },
    asked: request.asked,
  };
  const proposed = await consensus.propose(command, ADMIT_DEADLINE_MS);
  if (proposed.kind === "unknown") return err(refusal(504, "unknown-outcome", proposed.reason));
  if (proposed.kind === "not-proposed") return err(refusal(503, "no-leader", proposed.reason));
  if (proposed.kind === "overloaded") return err(refusal(503, "overloaded", proposed.reason));
  if (!proposed.outcome.ok) {
    const { message, hint } = refusalText(proposed.outcome);
    return err(refusal(409, proposed.outcome.code, message, hint));
  }
  return ok({
    clusterId,
    clusterName,
    memberId,
    caPem: authority.certificatePem,
    // These are all CAs that are trusted at the time of the admission. While the CA is being replaced,
    // members have certificates from both the old and the new one.
    trustedPem: trustedAuthorities(consensus.state)
      .map(({ certificatePem }) => certificatePem)
      .join(""),
    certificatePem: signed.value,
    peers: consensus.state.members
      .filter(({ id }) => id !== memberId)
      .map(({ id, name, peerAddress }) => ({ id, name, address: peerAddress })),
    promotableFrom: consensus.appliedIndex,
    recoveryEpoch,
  });
}

/** Returns the advertised addresses from this host's configuration file. */
function addressesOf({ api, peer, postgres }: MemberConfig): MemberAddresses {
  return {
    apiAddress: api.advertise,
    peerAddress: peer.advertise,
    // A witness has no PostgreSQL, so this address is never used.
    postgresAddress: postgres?.advertise ?? api.advertise,
  };
}

/**
 * Returns the addresses that the cluster state should have for this member. Where the configuration file
 * names no host, only the port is updated: a guessed host must not replace the one at which the others reach
 * the member.
 * @param recorded are the addresses that the cluster state has now.
 */
export function addressesToRecord(
  { api, peer, postgres }: MemberConfig,
  recorded: MemberAddresses,
  listenLocations?: ListenLocations,
): MemberAddresses {
  const updatedAddress = ({ advertise, listen, isAdvertiseGuessed: isGuessed }: Endpoint, old: string) =>
    isGuessed ? old.replace(/\d+$/, `${listen.port}`) : advertise;
  const postgresAddress = updatedAddress(postgres ?? api, recorded.postgresAddress);
  return {
    apiAddress: updatedAddress(api, recorded.apiAddress),
    peerAddress: updatedAddress(peer, recorded.peerAddress),
    postgresAddress: listenLocations?.address(recorded.postgresAddress, postgresAddress) ?? postgresAddress,
  };
}

/** Returns this host as a member, as its configuration file describes it. */
export function memberFromConfig(config: MemberConfig, id: MemberId): Member {
  return {
    id,
    name: config.name,
    kind: config.postgres === null ? "witness" : "data",
    ...addressesOf(config),
    tags: config.tags,
    data: "none",
  };
}

/** Returns all host names and IP addresses of this member, for its certificate. */
export function certificateHostsOf({ api, peer, postgres, pooler }: MemberConfig): readonly string[] {
  const addresses = [api, peer, postgres, pooler].flatMap((endpoint) => endpoint?.advertise ?? []);
  return [
    ...new Set([
      ...addresses.map((address) => address.slice(0, address.lastIndexOf(":")).replace(/^\[(.*)\]$/, "$1")),
      ...(postgres?.certificateNames ?? []),
    ]),
  ];
}

/** Builds the API's answer to a request that was not carried out. */
export function refusal(
  status: Refusal["status"],
  code: Refusal["code"],
  message: string,
  hint: string | null = null,
): Refusal {
  return { status, code, message, hint };
}
