/**
 * The input from which an adoption is planned: the cluster state, and the facts that each host reports about
 * itself.
 */

import type { Result } from "../../base/result.ts";
import type { Member } from "../member.ts";
import type { Parameters } from "../parameters/parameters.ts";
import type { ClusterState } from "../state.ts";
import type { AccessFacts } from "./access-facts.ts";
import type { ExistingData, HistoryFacts } from "./existing-data.ts";
import type { ExistingServer } from "./existing-server.ts";
import type { FormerStartMethods } from "./former-starts.ts";
import type { PatroniFacts } from "./patroni/facts.ts";
import type { ReplicationFacts } from "./replication-facts.ts";
import type { SlotFacts } from "./slot-facts.ts";
import type { TlsFacts } from "./tls-facts.ts";

/**
 * What the host of a data member reports for an adoption. A host with an empty data directory reports too.
 */
export interface HostFacts {
  /**
   * The running server. The error says why it was not read, for example because none runs or it refuses the
   * login.
   */
  readonly server: Result<ExistingServer, string>;
  /** Present if the reading of the server continues. The error of `server` then says how far it has come. */
  readonly isStillReading?: true;
  readonly tls: TlsFacts;
  /** Null if there is no evidence that Patroni has managed this data. */
  readonly patroni: PatroniFacts | null;
  /** Null if no running server was read. */
  readonly replication: ReplicationFacts | null;
  /** Null if no running server was read. */
  readonly slots: SlotFacts | null;
  /** Null if no running server was read. */
  readonly access: AccessFacts | null;
  /** Null if the host has no data, or the data cannot be read. */
  readonly history: HistoryFacts | null;
  /** The methods by which PostgreSQL could be started on this host without guacamole. */
  readonly former: FormerStartMethods;
  /**
   * Which of the programs, extensions and directories that the primary's data needs are present on this host.
   */
  readonly equipment: HostPrerequisites;
  /**
   * The names of the running server's environment variables that would be missing or different under
   * guacamole.
   */
  readonly lostEnvironment: readonly string[];
  /** The target of the link `pg_wal`. Absent if it is no link. */
  readonly walDirectory?: string;
  /** The settings that guacamole will apply on this host. The member adds them to its supervisor's answer. */
  readonly own?: PlannedHostSettings;
}

/** Which of the things that the primary's data needs are present on a host. */
export interface HostPrerequisites {
  /** The installed extensions. Null if not known. */
  readonly extensions: readonly string[] | null;
  /**
   * Those of the primary's tablespace directories in which PostgreSQL's system user cannot create files on
   * this host.
   */
  readonly closedDirectories: readonly string[];
  /** Why the host has no PostgreSQL programs of the primary's major version. Null if it has them. */
  readonly whyNoPrograms: string | null;
  /** The paths in the host's data directory that PostgreSQL's system user cannot read. */
  readonly unreadable: readonly string[];
}

/** What the primary's data requires of another host. */
export interface DataRequirements {
  /** The major version of PostgreSQL. If null, the host checks for the version of its own data. */
  readonly major: number | null;
  /** The directories of the primary's tablespaces. */
  readonly directories: readonly string[];
}

/** How long a host waits for the reading of its server, before it answers with the progress instead. */
export const READING_WAIT_MS_MAX = 20_000;

export interface HostQuestion extends DataRequirements {
  /** Set if the server's databases need not be read. */
  readonly skipsDatabases?: true;
}

/** The settings that guacamole will apply on a host, by parameter name. */
export interface PlannedHostSettings {
  /** guacamole's defaults, which apply unless the parameter is set elsewhere. */
  readonly defaults: Parameters;
  /** The parameters that guacamole sets while the server is the primary. */
  readonly primary: Parameters;
  /** The parameters that guacamole sets while the server is a standby. */
  readonly standby: Parameters;
  readonly logFile: string;
  /**
   * The error code with which listening on PostgreSQL's address fails at present, even if the server to be
   * adopted is what uses the port. Null if the port is free.
   */
  readonly whyNoPort: string | null;
  /** True if files can be created in the directory for the Unix socket. */
  readonly canMakeSocket: boolean;
  /** Set if the host's file says where PostgreSQL listens. Otherwise it listens on all addresses. */
  readonly isListenChosen?: true;
}

export interface AdoptionHost {
  readonly member: Member;
  /**
   * The data on the host that is not the cluster's yet. Null if the member reports no such data, as with an
   * empty data directory. Undefined if the directory holds something that is not PostgreSQL data of this
   * major version, or is not known.
   */
  readonly data: ExistingData | null | undefined;
  readonly facts: HostFacts;
}

/** The options that the operator has given in the request. */
export interface AdoptionChoices {
  readonly durability?: "quorum" | "async";
  /** If true, the operator accepts that unlogged tables are emptied. */
  readonly emptyUnlogged?: boolean;
}

/** Everything that the plan of an adoption is computed from. */
export interface AdoptionInput {
  readonly state: ClusterState;
  readonly primary: AdoptionHost;
  /** The server that runs on the host `primary`. */
  readonly server: ExistingServer;
  /** The other data members that have answered. */
  readonly others: readonly AdoptionHost[];
  readonly choices: AdoptionChoices;
}

/** Returns the other hosts whose data has the primary's system identifier. */
export function standbyHosts({ primary, others }: AdoptionInput): readonly AdoptionHost[] {
  return others.filter(
    ({ data }) => data != null && data.systemIdentifier === primary.data?.systemIdentifier,
  );
}

/** Returns the server that runs on a host, or null if it was not read. */
export function serverOn({ facts }: AdoptionHost): ExistingServer | null {
  return facts.server.ok ? facts.server.value : null;
}

/**
 * Returns the host part of the member's PostgreSQL address, without brackets, as `pg_stat_replication` shows
 * an address.
 */
export function addressOf({ member: { postgresAddress } }: AdoptionHost): string {
  return postgresAddress.slice(0, postgresAddress.lastIndexOf(":")).replace(/^\[(.*)\]$/, "$1");
}
