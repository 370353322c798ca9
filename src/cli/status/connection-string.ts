/** Writes connection strings that name all hosts of the cluster. */
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { CliError, EXIT } from "../client/exit-code.ts";

export const FORMATS = ["uri", "keywords", "jdbc"] as const;
export const TARGETS = ["primary", "standby", "any"] as const;

export interface Connecting {
  readonly user?: string | undefined;
  readonly database?: string | undefined;
  /** The role of the server that the client should find. */
  readonly role: (typeof TARGETS)[number];
  readonly format: (typeof FORMATS)[number];
  /** Other parameters of libpq. */
  readonly more?: Readonly<Record<string, string>>;
}

/** `read-write` and not `primary`: a primary that is cut off is read-only, and another one may have taken its place. */
const ATTRIBUTES = { primary: "read-write", standby: "prefer-standby", any: "any" } as const;
/** pgJDBC's names for the same roles. */
const SERVER_TYPES = { primary: "primary", standby: "preferSecondary", any: "any" } as const;

/** @throws {CliError} if no member has PostgreSQL. */
export function connectionString({ members }: ClusterDocument, asked: Connecting): string {
  const addresses = members.flatMap(({ postgresAddress }) => postgresAddress ?? []);
  if (addresses.length === 0)
    throw new CliError(
      EXIT.refused,
      "No member has PostgreSQL yet.",
      "'guacamole status' says what to do first.",
    );
  const { user, database, role, format, more = {} } = asked;
  if (format === "keywords") {
    const places = addresses.map(split);
    return renderKeywords({
      host: places.map(({ host }) => host).join(","),
      port: places.map(({ port }) => port).join(","),
      ...(user === undefined ? {} : { user }),
      ...(database === undefined ? {} : { dbname: database }),
      target_session_attrs: ATTRIBUTES[role],
      ...more,
    });
  }
  const path = `${addresses.join(",")}/${encodeURIComponent(database ?? "")}`;
  if (format === "jdbc") {
    const query = { ...(user === undefined ? {} : { user }), targetServerType: SERVER_TYPES[role], ...more };
    return `jdbc:postgresql://${path}?${renderQuery(query)}`;
  }
  const who = user === undefined ? "" : `${encodeURIComponent(user)}@`;
  return `postgresql://${who}${path}?${renderQuery({ target_session_attrs: ATTRIBUTES[role], ...more })}`;
}

/** Quotes a word for a shell, if that is necessary. */
export function quoteForShell(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

function split(address: string): { readonly host: string; readonly port: string } {
  const at = address.lastIndexOf(":");
  return { host: address.slice(0, at).replace(/^\[(.*)\]$/, "$1"), port: address.slice(at + 1) };
}

/** `URLSearchParams` writes a blank as a plus sign, which libpq does not turn back. */
function renderQuery(values: Readonly<Record<string, string>>): string {
  return Object.entries(values)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join("&");
}

function renderKeywords(values: Readonly<Record<string, string>>): string {
  return Object.entries(values)
    .map(([name, value]) => {
      const isPlain = /^[^\s'\\]+$/.test(value);
      return `${name}=${isPlain ? value : `'${value.replaceAll(/['\\]/g, "\\$&")}'`}`;
    })
    .join(" ");
}
