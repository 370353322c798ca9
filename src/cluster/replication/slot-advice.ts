/**
 * Builds the commands that guacamole recommends for replication slots that it has not created. Each command
 * names its slot, so that it cannot harm any other slot.
 */
import { quoteConninfoValue } from "../conninfo-value.ts";

export interface NamedSlot {
  readonly name: string;
  /** The database of a logical slot. Absent or null if the slot is physical. */
  readonly database?: string | null;
  readonly plugin?: string | null;
}

/** Returns the guacamole command that declares a slot with the same name, database and plugin. */
export function slotAddCommand({ name, database, plugin }: NamedSlot): string {
  const options = [
    ...(database == null ? [] : [`--database ${quoteShellArgument(database)}`]),
    ...(plugin == null || plugin === "pgoutput" ? [] : [`--plugin ${quoteShellArgument(plugin)}`]),
  ];
  return ["guacamole slot add", name, ...options].join(" ");
}

/**
 * Returns the SQL that drops the slots. The names need no escaping, because slot names contain only lowercase
 * letters, digits and underscores.
 */
export function dropSlotsSql(names: readonly string[]): string {
  return `SELECT ${names.map((name) => `pg_drop_replication_slot('${name}')`).join(", ")}`;
}

/**
 * Quotes a text as one shell argument. It uses double quotes, because messages show the whole command inside
 * single quotes.
 */
export function quoteShellArgument(text: string): string {
  if (/^\w[\w.-]*$/.test(text)) return text;
  // Inside double quotes an interactive shell expands '!', and does not remove a backslash before it. So each
  // '!' is escaped outside the quotes.
  return `"${text.replace(/["$`\\]/g, "\\$&").replaceAll("!", '"\\!"')}"`;
}

/**
 * Returns the `psql` command that sets `failover = true` on a logical slot, for PostgreSQL 17 and newer. The
 * command waits while a consumer uses the slot.
 */
export function failoverSlotCommand({ name, database }: NamedSlot): string {
  const conninfo = `dbname=${quoteConninfoValue(database ?? "")} replication=database`;
  return `psql ${quoteShellArgument(conninfo)} -c 'ALTER_REPLICATION_SLOT "${name}" (FAILOVER true)'`;
}
