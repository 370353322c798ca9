/**
 * The certificates of one host. An authority is a name here, and who signs only writes it down; whom to trust, and when to have one's own
 * certificate signed anew, is decided by production code. The rest is what `host/identity/certificate-manager.ts` does, in the same order.
 */

import type { Clock } from "../../../src/base/clock.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { type CaRotationStep, caRotationStepOf } from "../../../src/cluster/identity/authority-change.ts";
import type { CertificatesStatus } from "../../../src/cluster/identity/certificates-status.ts";
import { trustedAuthorities } from "../../../src/cluster/identity/trusted-authorities.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import {
  type AgreedAuthorities,
  authoritiesToTrust,
  mayKeepCertificateSignedBy,
  needsLatestStateToRenew,
} from "../../../src/decision/identity/decide-trust.ts";
import type { Host } from "./host.ts";
import type { World } from "./world.ts";

export interface Credentials {
  readonly trusted: readonly string[];
  /** Who signed the certificate that is shown. */
  readonly issuer: string;
}

/** What lies on a host's disk, and what those who show a certificate there have taken of it. */
export interface HostCertificates {
  onDisk: Credentials;
  peers: Credentials;
  postgres: Credentials;
}

/** As a member is told when it is let in. */
export function admitted(state: Pick<ClusterState, "authority" | "authorityChange">): HostCertificates {
  const trusted = trustedAuthorities(state).map(({ certificatePem }) => certificatePem);
  const told = { trusted, issuer: state.authority.certificatePem };
  return { onDisk: told, peers: told, postgres: told };
}

/** One of the two does not let the other in. */
export function areStrangers(one: HostCertificates, other: HostCertificates): boolean {
  return refuses(one.peers, other.peers) || refuses(one.postgres, other.postgres);
}

function refuses(one: Credentials, other: Credentials): boolean {
  return !one.trusted.includes(other.issuer) || !other.trusted.includes(one.issuer);
}

const LOOK_EVERY_MS = 5_000;
const CHANGING_LOOK_EVERY_MS = 500;
const NEWS_DEADLINE_MS = 2_000;
/** Signing, writing and handing over take up to so long each. */
const STEP_MS = 20;
/** Who shows a certificate does not always take another at once. */
const TAKEN_SHARE = 0.9;
const FAR_AWAY_MS = Number.MAX_SAFE_INTEGER;

/** Keeps them for one life of a member's process. */
export class ModelCertificateKeeper {
  readonly #world: World;
  readonly #host: Host;
  readonly #consensus: Consensus;
  readonly #clock: Clock;
  #status: CertificatesStatus | null = null;

  constructor(world: World, host: Host, consensus: Consensus, clock: Clock) {
    this.#world = world;
    this.#host = host;
    this.#consensus = consensus;
    this.#clock = clock;
  }

  get status(): CertificatesStatus | null {
    return this.#status;
  }

  start(): void {
    const { certificates } = this.#host;
    certificates.peers = certificates.onDisk;
    this.#world.trustChanged();
    void this.#run();
  }

  /** Ends with the process: no sleep of a dead one does. */
  async #run(): Promise<never> {
    for (;;) {
      await this.#look();
      const isChanging = this.#consensus.state.authorityChange != null;
      await this.#clock.sleep(isChanging ? CHANGING_LOOK_EVERY_MS : LOOK_EVERY_MS);
    }
  }

  async #look(): Promise<void> {
    const { certificates, supervisor } = this.#host;
    const { authorityChange } = this.#consensus.state;
    const step = authorityChange == null ? null : caRotationStepOf(authorityChange);
    const trusted = authoritiesToTrust(this.#agreed(), certificates.onDisk.trusted);
    if (trusted.join() !== certificates.onDisk.trusted.join())
      certificates.onDisk = { ...certificates.onDisk, trusted };
    await this.#signIfDue();
    await this.#takeTime();
    if (this.#world.chance.is(TAKEN_SHARE)) certificates.peers = certificates.onDisk;
    this.#world.trustChanged();
    await this.#takeTime();
    if (supervisor.isRunning) certificates.postgres = certificates.onDisk;
    this.#world.trustChanged();
    const { onDisk, peers, postgres } = certificates;
    if (peers === onDisk && postgres === onDisk) this.#status = describe(onDisk, step);
  }

  async #signIfDue(): Promise<void> {
    const { certificates } = this.#host;
    const { issuer } = certificates.onDisk;
    if (needsLatestStateToRenew(this.#agreed(), issuer) && !(await this.#isUpToDate())) return;
    const agreed = this.#agreed();
    if (mayKeepCertificateSignedBy(agreed, issuer)) return;
    await this.#takeTime();
    certificates.onDisk = { ...certificates.onDisk, issuer: agreed.signing };
    this.#world.note(`${this.#host.name} has a certificate of ${agreed.signing}`);
  }

  async #isUpToDate(): Promise<boolean> {
    if (this.#consensus.raft.leaderId === null) return false;
    return (await this.#consensus.barrier(NEWS_DEADLINE_MS)).kind === "reached";
  }

  #takeTime(): Promise<void> {
    return this.#clock.sleep(this.#world.chance.share() * STEP_MS);
  }

  #agreed(): AgreedAuthorities {
    const { authority, authorityChange, formerAuthorities = [] } = this.#consensus.state;
    return {
      signing: authority.certificatePem,
      other: authorityChange?.other.certificatePem ?? null,
      willOtherAuthoritySign: authorityChange?.step === "trust",
      former: formerAuthorities,
    };
  }
}

function describe({ trusted, issuer }: Credentials, step: CaRotationStep | null): CertificatesStatus {
  return {
    memberEndsAtMs: FAR_AWAY_MS,
    apiEndsAtMs: FAR_AWAY_MS,
    authorityEndsAtMs: FAR_AWAY_MS,
    problems: [],
    trusted,
    issuer,
    ...(step === null ? {} : { step }),
  };
}
