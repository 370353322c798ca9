/** What is read from a PostgreSQL that was running before guacamole was installed. */

import type { ServerSetting } from "../parameters/server-settings.ts";

export interface ExistingServer {
  readonly version: string;
  /** True if the server is in recovery. */
  readonly isStandby: boolean;
  /** True if the role `postgres` exists, is a superuser and may log in. */
  readonly hasSuperuser: boolean;
  readonly configFile: string;
  /** The text of `pg_hba.conf`. */
  readonly hba: string;
  /** The text of `pg_ident.conf`. */
  readonly ident: string;
  /** The parameters that the server's files and its command line set. The values include their units. */
  readonly settings: readonly ExistingSetting[];
  /** All parameters, including the ones that have their default value. Absent if not known. */
  readonly parameters?: readonly ExistingParameter[];
  /** The values in the server's files that are not in effect. Absent if not known. */
  readonly pending?: readonly { readonly name: string; readonly value: string }[];
  readonly databases: readonly { readonly name: string; readonly bytes: number }[];
  /** The tablespaces, each as `name (directory)`. */
  readonly tablespaces: readonly string[];
  readonly slots: readonly ExistingSlot[];
  /** The clients that stream WAL from the server, from `pg_stat_replication`. */
  readonly standbys: readonly ExistingStandby[];
  /** The extensions of all databases that allow connections, except `plpgsql`. */
  readonly extensions: readonly string[];
  /** The unlogged tables and sequences, named as `database.schema.name`. Absent if not known. */
  readonly unlogged?: readonly { readonly name: string; readonly isFilled: boolean }[];
  /** The WAL file at which archiving is failing. Null if archiving works or is off. */
  readonly refusedWal: string | null;
  /** The systemd service that started the server. Null if there is none, or it is not known. */
  readonly service: string | null;
  /** Another program that manages the server, as in `ExistingData.manager`. */
  readonly manager: string | null;
}

export interface ExistingSlot {
  readonly name: string;
  readonly isLogical: boolean;
  /**
   * The `application_name` of the connection that uses the slot. Null if no replication connection uses it.
   */
  readonly usedBy: string | null;
}

export interface ExistingStandby {
  readonly name: string;
  /** Null if the client is connected over the Unix socket. */
  readonly address: string | null;
  readonly state: string;
}

export interface ExistingSetting {
  readonly name: string;
  readonly value: string;
  readonly source: "file" | "command-line" | "alter-system";
}

/** A parameter with the value that is in effect. The name is in lower case. */
export type ExistingParameter = Pick<ServerSetting, "name" | "setting" | "unit" | "type" | "choices">;
