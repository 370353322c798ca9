/**
 * Renders libpq's keywords as the settings of Rails and Django, whose `DATABASE_URL` cannot name several
 * hosts.
 */

import { CliError, EXIT } from "../client/exit-code.ts";

type Value = string | number | boolean | undefined;
type Settings = Readonly<Record<string, Value>>;

/** Renders one database of `config/database.yml`. */
export function railsSettings({ user, dbname, ...keywords }: Settings, isTransactionPooled: boolean): string {
  const settings: Settings = {
    adapter: "postgresql",
    database: requireDatabase(dbname),
    username: user,
    ...keywords,
    // Rails frees statements with SQL's `DEALLOCATE`, and holds a session's advisory lock in a migration.
    ...(isTransactionPooled && { prepared_statements: false, advisory_locks: false }),
  };
  // Rails runs the file as an ERB template, so no name may open a tag.
  const quote = (value: Value) => JSON.stringify(value).replaceAll("<%", "<\\u0025");
  return definedEntriesOf(settings)
    .map(([name, value]) => `${name}: ${quote(value)}`)
    .join("\n");
}

/** Renders the value of `DATABASES["default"]`. */
export function djangoSettings(
  { host, port, user, dbname, ...keywords }: Settings,
  isTransactionPooled: boolean,
): string {
  const settings: Settings = {
    ENGINE: "django.db.backends.postgresql",
    NAME: requireDatabase(dbname),
    USER: user,
    HOST: host,
    PORT: port,
    // A persistent or pooled connection that a failover has ended then fails no request.
    CONN_HEALTH_CHECKS: true,
    // Django's cursors outlive their transactions.
    DISABLE_SERVER_SIDE_CURSORS: isTransactionPooled || undefined,
  };
  const items = (values: Settings, indent: string) =>
    definedEntriesOf(values)
      .map(([name, value]) => `${indent}"${name}": ${value === true ? "True" : JSON.stringify(value)},\n`)
      .join("");
  return `{\n${items(settings, "    ")}    "OPTIONS": {\n${items(keywords, "        ")}    },\n}`;
}

function definedEntriesOf(settings: Settings): readonly (readonly [string, Value])[] {
  return Object.entries(settings).filter(([, value]) => value !== undefined);
}

/** @throws {CliError} if no database was named. */
function requireDatabase(name: Value): Value {
  if (name !== undefined && name !== "") return name;
  throw new CliError(EXIT.usage, "Rails and Django need the name of the database.", "Add --database.");
}
