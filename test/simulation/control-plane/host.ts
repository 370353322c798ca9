/** One machine: its clocks, its PostgreSQL with the supervisor beside it, and the member's process, each with a life of its own. */

import type { LogIndex, MemberId } from "../../../src/base/ids.ts";
import type { MemberAddresses } from "../../../src/cluster/member.ts";
import type { KnownPeer } from "../../../src/store/identity.ts";
import type { ModelKeeping } from "../kept-wal/model-keeping.ts";
import type { MemberProcess } from "./member-process.ts";
import type { HostCertificates } from "./model-certificates.ts";
import type { ModelPooler } from "./model-pooler.ts";
import type { ModelPostgres } from "./model-postgres.ts";
import type { ModelSupervisor } from "./model-supervisor.ts";
import type { ModelUpgrading } from "./model-upgrading.ts";

export interface Host {
  readonly name: string;
  readonly id: MemberId;
  readonly postgres: ModelPostgres;
  readonly supervisor: ModelSupervisor;
  /** Absent: the history is not about poolers. */
  pooler?: ModelPooler;
  /** Only where histories are about the WAL that members keep. */
  keeping?: ModelKeeping;
  /** Absent: the history is not about a major upgrade. */
  upgrading?: ModelUpgrading;
  certificates: HostCertificates;
  /** Where others reach it now, without a port. */
  address: string;
  /** Where its member was told to look for others (`guacamole recover set-address`). */
  peers: readonly KnownPeer[];
  /** It has power. */
  isUp: boolean;
  /** How often it got power. */
  boots: number;
  /** How much of the log it has, on disk. */
  known: LogIndex;
  /** Lives of the member's process. */
  lives: number;
  /** Null: it was killed, and is not started again yet. */
  process: MemberProcess | null;
  /** This host's clock, which no wall clock moves: `offset + rate * true time`. */
  clock: { readonly offsetMs: number; readonly rate: number };
  /** How far the wall clock is off. */
  wallOffsetMs: number;
}

/** Its member's process runs and does something. */
export function isAlive(host: Host): host is Host & { process: MemberProcess } {
  return host.isUp && host.process !== null && !host.process.isFrozen;
}

export function endMember(host: Host): void {
  host.process?.end();
  host.process = null;
}

export function losePower(host: Host): void {
  host.isUp = false;
  endMember(host);
  host.postgres.losePower();
  host.supervisor.losePower();
}

/** As its configuration file has them. */
export function addressesOf({ address }: Pick<Host, "address">): MemberAddresses {
  return {
    apiAddress: `${address}:8008`,
    peerAddress: `${address}:8009`,
    postgresAddress: `${address}:5432`,
  };
}

/** The host's own time at a true one. */
export function hostMsOf({ clock }: Pick<Host, "clock">, trueMs: number): number {
  return clock.offsetMs + clock.rate * trueMs;
}
