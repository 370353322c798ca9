/** What a PostgreSQL that ran before guacamole came says of itself. Members of release 0.3.0 read it, too. */

import type { ServerSetting } from "../parameters/server-settings.ts";

export interface ExistingServer {
  readonly version: string;
  /** It follows another server. */
  readonly isStandby: boolean;
  /** A role `postgres` exists, is a superuser and may log in. */
  readonly hasSuperuser: boolean;
  readonly configFile: string;
  readonly hba: string;
  readonly ident: string;
  /** What its files and its command line set, with units. */
  readonly settings: readonly ExistingSetting[];
  /** All of them, also those with defaults. Absent: not known. */
  readonly parameters?: readonly ExistingParameter[];
  /** Values in its files that are not in force. Absent: not known. */
  readonly pending?: readonly { readonly name: string; readonly value: string }[];
  readonly databases: readonly { readonly name: string; readonly bytes: number }[];
  /** Each with its directory. */
  readonly tablespaces: readonly string[];
  readonly slots: readonly ExistingSlot[];
  /** What streams from it. */
  readonly standbys: readonly ExistingStandby[];
  /** Of all databases, without those of PostgreSQL itself. */
  readonly extensions: readonly string[];
  /** Tables and sequences, as `database.schema.name`. Absent: not known. */
  readonly unlogged?: readonly { readonly name: string; readonly isFilled: boolean }[];
  /** The archive refuses this WAL file. Null: it takes all, or there is none. */
  readonly refusedWal: string | null;
  /** The systemd service that started it. Null: none, or that is not known. */
  readonly service: string | null;
  /** As in `ExistingData`. */
  readonly manager: string | null;
}

export interface ExistingSlot {
  readonly name: string;
  readonly isLogical: boolean;
  /** The standby with this name, or at this address, uses it. Null: nobody does. */
  readonly usedBy: string | null;
}

export interface ExistingStandby {
  readonly name: string;
  /** Null: it is on the same host, over the Unix socket. */
  readonly address: string | null;
  readonly state: string;
}

export interface ExistingSetting {
  readonly name: string;
  readonly value: string;
  readonly source: "file" | "command-line" | "alter-system";
}

/** A parameter with the value in force. The name is in lower case. */
export type ExistingParameter = Pick<ServerSetting, "name" | "setting" | "unit" | "type" | "choices">;
