/** What a takeover is planned from: the cluster as it is, and what each host says of itself. */

import type { Result } from "../../base/result.ts";
import type { Member } from "../member.ts";
import type { Parameters } from "../parameters/parameters.ts";
import type { ClusterState } from "../state.ts";
import type { AccessFacts } from "./access-facts.ts";
import type { ExistingData, HistoryFacts } from "./existing-data.ts";
import type { ExistingServer } from "./existing-server.ts";
import type { FormerWays } from "./former-starts.ts";
import type { PatroniFacts } from "./patroni/facts.ts";
import type { ReplicationFacts } from "./replication-facts.ts";
import type { SlotFacts } from "./slot-facts.ts";
import type { TlsFacts } from "./tls-facts.ts";

/** The answer of a host with PostgreSQL, also where its data directory is empty. */
export interface HostFacts {
  /** The error says why no server was read: none runs, or it lets nobody in. */
  readonly server: Result<ExistingServer, string>;
  readonly tls: TlsFacts;
  /** Null: nothing shows that Patroni has managed this data. */
  readonly patroni: PatroniFacts | null;
  /** Null: no server was read. */
  readonly replication: ReplicationFacts | null;
  /** Null, as the next: no server was read. */
  readonly slots: SlotFacts | null;
  readonly access: AccessFacts | null;
  /** Null: there is no data, or it cannot be read. */
  readonly history: HistoryFacts | null;
  readonly former: FormerWays;
  /** Its data starts only under guacamole already. */
  readonly isGuarded: boolean;
  readonly equipment: Equipment;
  /** Names of that server's environment variables which ours would not have as they are. */
  readonly lostEnvironment: readonly string[];
  /** The member adds it to its supervisor's answer. */
  readonly own?: OwnSettings;
}

/** What a host has for the primary's data. */
export interface Equipment {
  /** Those that are installed. Null: not known. */
  readonly extensions: readonly string[] | null;
  /** Of the directories that it was asked about, those in which PostgreSQL's system user can make nothing. */
  readonly closedDirectories: readonly string[];
  /** Why it has no programs of the primary's major. Null: it has. */
  readonly whyNoPrograms: string | null;
  /** What that user cannot read in its own data directory. */
  readonly unreadable: readonly string[];
}

/** What the primary's data needs of another host. */
export interface Needs {
  /** Null: that of the host's own data. */
  readonly major: number | null;
  readonly directories: readonly string[];
}

/** What guacamole sets on a host, by the names of the parameters. */
export interface OwnSettings {
  /** Where nobody says anything else. */
  readonly defaults: Parameters;
  readonly primary: Parameters;
  readonly standby: Parameters;
  readonly logFile: string;
  /** Why its address cannot be opened now, by whichever server has it. Null: it is free. */
  readonly whyNoPort: string | null;
  /** Its system user may make files in the directory for the Unix socket. */
  readonly canMakeSocket: boolean;
}

export interface TakeoverHost {
  readonly member: Member;
  /** Null: its data directory is empty. Undefined: it holds something that is no PostgreSQL of this major, or is not known. */
  readonly data: ExistingData | null | undefined;
  readonly facts: HostFacts;
}

/** What the operator has said in the request. */
export interface TakeoverChoices {
  readonly durability?: "quorum" | "async";
  /** The contents of unlogged tables are given up. */
  readonly emptyUnlogged?: boolean;
}

export interface Takeover {
  readonly state: ClusterState;
  readonly primary: TakeoverHost;
  /** The server on `primary`. */
  readonly server: ExistingServer;
  /** The other members with PostgreSQL that have answered. */
  readonly others: readonly TakeoverHost[];
  readonly choices: TakeoverChoices;
}

/** The other hosts that have a copy of the primary's data. */
export function standbyHosts({ primary, others }: Takeover): readonly TakeoverHost[] {
  return others.filter(
    ({ data }) => data != null && data.systemIdentifier === primary.data?.systemIdentifier,
  );
}

/** Null: it was not read. */
export function serverOn({ facts }: TakeoverHost): ExistingServer | null {
  return facts.server.ok ? facts.server.value : null;
}

/** The host in the address of its PostgreSQL, as `pg_stat_replication` shows it. */
export function addressOf({ member: { postgresAddress } }: TakeoverHost): string {
  return postgresAddress.slice(0, postgresAddress.lastIndexOf(":")).replace(/^\[(.*)\]$/, "$1");
}
