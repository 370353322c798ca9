/** What to do about replication slots that guacamole has not made. Each command names its slot, so that it harms no other. */
import { quoteConninfoValue } from "../conninfo-value.ts";

export interface NamedSlot {
  readonly name: string;
  /** Of a logical slot. Absent or null: it is a physical one, or an older release reports it. */
  readonly database?: string | null;
  readonly plugin?: string | null;
}

/** The command that declares a slot of the same kind. */
export function slotAddCommand({ name, database, plugin }: NamedSlot): string {
  const options = [
    ...(database == null ? [] : [`--database ${shellWord(database)}`]),
    ...(plugin == null || plugin === "pgoutput" ? [] : [`--plugin ${shellWord(plugin)}`]),
  ];
  return ["guacamole slot add", name, ...options].join(" ");
}

/** Names of slots have only small letters, digits and underscores. */
export function dropSlotsSql(names: readonly string[]): string {
  return `SELECT ${names.map((name) => `pg_drop_replication_slot('${name}')`).join(", ")}`;
}

/** The text as one argument of a command that stands within single quotes. */
export function shellWord(text: string): string {
  if (/^\w[\w.-]*$/.test(text)) return text;
  // Within double quotes an interactive shell expands '!', and keeps a backslash before it.
  return `"${text.replace(/["$`\\]/g, "\\$&").replaceAll("!", '"\\!"')}"`;
}

/** Gives a logical slot `failover = true`, on PostgreSQL 17 and newer. It waits while a consumer uses the slot. */
export function failoverSlotCommand({ name, database }: NamedSlot): string {
  const place = `dbname=${quoteConninfoValue(database ?? "")} replication=database`;
  return `psql ${shellWord(place)} -c 'ALTER_REPLICATION_SLOT "${name}" (FAILOVER true)'`;
}
