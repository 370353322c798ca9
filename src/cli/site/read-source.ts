/** Parses a libpq connection string into the source of a standby cluster. */
import { resolve } from "node:path";
import { Option } from "@commander-js/extra-typings";
import type { SourceBody } from "../../api/site/site-documents.ts";
import { trimPastedValue } from "../../base/plain-text.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { parseConninfoPairs } from "../../cluster/conninfo-value.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { readCertificates, readText } from "../client/read-text.ts";
import { checkedByServer } from "../client/typed-client.ts";

/**
 * The deadline for requests that test the source. It is long because every member probes every host of the
 * source.
 */
export const SURVEY_DEADLINE_MS = 40_000;

/** The option `--slot`, which names a replication slot on the source. */
export const slotOption = () =>
  new Option("--slot <name>", "an existing physical replication slot on the source, which retains WAL there");
/** The option `--password-file`, which supplies the password for the source. */
export const passwordFileOption = () =>
  new Option("--password-file <file>", "a file with the password for the source; '-' reads standard input");

/**
 * The keys that are accepted but ignored. guacamole chooses their values itself, but a string that was copied
 * from elsewhere may have them.
 */
const IGNORED_KEYS: readonly string[] = [
  "dbname",
  "application_name",
  "target_session_attrs",
  "connect_timeout",
];
const SUPPORTED_KEYS: readonly string[] = ["host", "port", "user", "password", "sslmode", "sslrootcert"];

/**
 * Reads the source from a connection string, and from the files that it or the options name.
 * @param options `directory` is the base for a relative `sslrootcert`.
 * @throws {CliError} if the string is not valid. The error does not repeat the string, which may contain a
 * password.
 */
export async function readSource(
  conninfo: string,
  options: { readonly slot?: string; readonly passwordFile?: string; readonly directory?: string },
): Promise<SourceBody> {
  const parsed = /^postgres(ql)?:\/\//.test(conninfo) ? parseUri(conninfo) : parsePairs(conninfo);
  if (!parsed.ok) throw usageError(parsed.error);
  const fields = parsed.value;
  const unknownKey = [...fields.keys()].find(
    (key) => !SUPPORTED_KEYS.includes(key) && !IGNORED_KEYS.includes(key),
  );
  if (unknownKey !== undefined)
    throw usageError(`has '${unknownKey}', but may only have: ${SUPPORTED_KEYS.join(", ")}`);
  const hostNames = (fields.get("host") ?? "").split(",");
  const ports = (fields.get("port") ?? "").split(",");
  if (hostNames.includes("")) throw usageError("lacks a host");
  if (ports.length > 1 && ports.length !== hostNames.length)
    throw usageError("needs one port, or one for each host");
  if (fields.has("password") && options.passwordFile !== undefined)
    throw usageError("has a password, but --password-file is given too");
  const password =
    options.passwordFile === undefined
      ? fields.get("password")
      : trimPastedValue(await readText(options.passwordFile));
  const [user, tls, caFile] = ["user", "sslmode", "sslrootcert"].map((key) => fields.get(key));
  return {
    hosts: hostNames.map(
      (name, at) => `${name.includes(":") ? `[${name}]` : name}:${(ports[at] ?? ports[0]) || 5432}`,
    ),
    ...(user === undefined ? {} : { user }),
    ...(password === undefined ? {} : { password }),
    ...(tls === undefined ? {} : { tls: checkedByServer(tls) }),
    ...(caFile === undefined
      ? {}
      : {
          caCertificate: await readCertificates(
            options.directory === undefined ? caFile : resolve(options.directory, caFile),
          ),
        }),
    ...(options.slot === undefined ? {} : { slot: options.slot }),
  };
}

function usageError(problem: string): CliError {
  return new CliError(
    EXIT.usage,
    `The source's connection string ${problem}.`,
    'It looks like "host=10.1.0.1,10.1.0.2 user=replicator sslmode=require".',
  );
}

type ParsedConninfo = Result<ReadonlyMap<string, string>, string>;

function parsePairs(text: string): ParsedConninfo {
  const fields = parseConninfoPairs(text);
  return fields === null ? err("is neither key=value pairs nor a postgresql:// address") : ok(fields);
}

/** Parses a `postgresql://` URI by hand, because `URL` does not accept a list of hosts. */
function parseUri(text: string): ParsedConninfo {
  const [, user, password, hostList = "", query = ""] =
    /^\w+:\/\/(?:([^:@/]*)(?::([^@/]*))?@)?([^/?]*)(?:\/[^?]*)?(?:\?(.*))?$/.exec(text) ?? [];
  const hosts = hostList
    .split(",")
    .map((hostAndPort) => /^(?:\[(.*)\]|([^:]*))(?::(.*))?$/.exec(hostAndPort) ?? []);
  const pairs = [
    ["host", hosts.map(([, bracketed, name]) => bracketed ?? name).join()],
    ["port", hosts.map(([, , , port = "5432"]) => port).join()],
    ["user", user],
    ["password", password],
    ...query.split("&").map((pair) => pair.split(/=(.*)/)),
  ];
  try {
    return ok(
      new Map(
        pairs.flatMap(([key, value]) => (key && value ? [[key, decodeURIComponent(value)] as const] : [])),
      ),
    );
  } catch {
    return err("has a % that begins no percent-encoded character");
  }
}
