/** Collects the facts about this host from which an adoption is planned. */
import { constants, existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { dirname, join, resolve } from "node:path";
import { parseJson } from "../../base/nesting.ts";
import { nullOnError } from "../../base/on-error.ts";
import { ok, type Result } from "../../base/result.ts";
import { tlsSetting } from "../../cluster/adopt/certificates.ts";
import type { ExistingServer } from "../../cluster/adopt/existing-server.ts";
import type { HostFacts, HostPrerequisites, HostQuestion } from "../../cluster/adopt/host.ts";
import type { ReplicationFacts } from "../../cluster/adopt/replication-facts.ts";
import type { FormerTls, TlsFacts } from "../../cluster/adopt/tls-facts.ts";
import type { CustomTlsInUse } from "../../cluster/identity/custom-tls.ts";
import { mayAccess } from "../../disk/may-access.ts";
import { queryExistingServer } from "../../postgres/adopt/existing-server.ts";
import type { Installation } from "../../postgres/versions.ts";
import { runProgram, SHORT_PROGRAM_MS_MAX } from "../../system/program.ts";
import type { SupervisorComponents } from "../components.ts";
import { type CertificateSummary, certificateSummariesOf } from "../identity/tls-files.ts";
import { readPidFile } from "../postmaster.ts";
import { hasWalLink } from "../replication/separate-wal.ts";
import type { StatePaths } from "../state-directory.ts";
import { lostEnvironment } from "./environment.ts";
import type { ExistingDataAdopter } from "./existing-data.ts";
import { readPatroni } from "./patroni-files.ts";
import { readSlotsAndRules } from "./slots-and-rules.ts";

/**
 * Returns the server's `ReplicationFacts`. A WAL receiver's name is the `application_name` of its connection
 * string, or else `cluster_name`, or else `walreceiver`. The role `postgres` may have its own
 * `synchronous_commit`, which hides the server's value in `pg_settings`, so that value is then taken from the
 * files.
 */
const REPLICATION_QUERY = `
  SELECT json_build_object(
    'synchronousStandbyNames', current_setting('synchronous_standby_names'),
    'synchronousCommit', (SELECT CASE WHEN source IN ('global', 'database', 'user', 'database user')
        THEN coalesce((SELECT lower(setting) FROM pg_file_settings
          WHERE lower(name) = 'synchronous_commit' ORDER BY seqno DESC LIMIT 1), 'on')
        ELSE setting END
      FROM pg_settings WHERE name = 'synchronous_commit'),
    'delayMs', (SELECT setting::int FROM pg_settings WHERE name = 'recovery_min_apply_delay'),
    'port', current_setting('port')::int,
    'receiver', (SELECT json_build_object('host', sender_host, 'port', sender_port, 'name', coalesce(
        substring(conninfo FROM '(?:^| )application_name=([^ ]+)'),
        nullif(current_setting('cluster_name'), ''), 'walreceiver'))
      FROM pg_stat_wal_receiver WHERE sender_host IS NOT NULL),
    'senders', (SELECT coalesce(json_agg(json_build_object('name', r.application_name, 'address', host(r.client_addr),
        'isStandby', r.replay_lsn IS NOT NULL AND NOT EXISTS (
          SELECT FROM pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical'),
        'isSynchronous', r.sync_priority > 0) ORDER BY r.application_name), '[]')
      FROM pg_stat_replication AS r))::jsonb`;

/** Reads this host's facts for the plan of an adoption. The server and its data are not changed. */
export async function readHostFacts(
  adopter: ExistingDataAdopter,
  { paths, installation, configuration }: SupervisorComponents,
  { major, directories, skipsDatabases }: HostQuestion,
): Promise<HostFacts> {
  const reading = skipsDatabases
    ? { server: await adopter.tryDescribe({ skipsDatabases }) }
    : await adopter.reading.resultOrProgress();
  const { server } = reading;
  return {
    ...reading,
    equipment: await readPrerequisites(
      major === null ? ok(installation) : installation.ofMajor(major),
      paths.dataDirectory,
      directories,
    ),
    lostEnvironment: server.ok ? lostEnvironment(paths.dataDirectory) : [],
    ...(hasWalLink(paths.dataDirectory)
      ? { walDirectory: readlinkSync(join(paths.dataDirectory, "pg_wal")) }
      : {}),
    ...(await readSlotsAndRules(installation.binDirectory, paths.dataDirectory, server.ok)),
    tls: readTlsFacts(server.ok ? server.value : null, paths, configuration.offeredTls),
    patroni: readPatroni(paths),
    replication: server.ok
      ? await readReplicationFacts(installation.binDirectory, paths.dataDirectory)
      : null,
    former: await adopter.findFormerStarts(server.ok ? server.value.configFile : undefined),
  };
}

/**
 * Returns null if no server runs in the directory, or if the query fails. `HostFacts.server` says why a
 * server cannot be read.
 */
async function readReplicationFacts(
  binDirectory: string,
  dataDirectory: string,
): Promise<ReplicationFacts | null> {
  const socket = readPidFile(dataDirectory)?.socket ?? null;
  const result =
    socket === null ? null : await queryExistingServer(binDirectory, socket, [REPLICATION_QUERY]);
  if (result?.ok !== true) return null;
  const addresses = Object.values(networkInterfaces()).flatMap((all = []) => all.map((each) => each.address));
  // The cast is safe, because this is the server's answer to guacamole's own query.
  const facts = parseJson(result.value.lines[0] ?? "") as Omit<ReplicationFacts, "addresses">;
  return { ...facts, addresses: addresses.sort() };
}

/**
 * Reads the TLS files of the existing server, and adds the paths that guacamole will use.
 * @param server null if no running server was read on this host.
 */
function readTlsFacts(server: ExistingServer | null, paths: StatePaths, offered: CustomTlsInUse): TlsFacts {
  const { dataDirectory } = paths;
  return {
    former: server === null || tlsSetting(server, "ssl") === "off" ? null : formerTls(server, dataDirectory),
    offered,
    places: {
      certificate: paths.certificateFile,
      key: paths.keyFile,
      authorities: paths.caFile,
      revocations: paths.revocationsFile,
    },
    dataDirectory,
  };
}

function formerTls(server: ExistingServer, dataDirectory: string): FormerTls {
  const [caFile = null, crlFile = null, crlDirectory = null] = (
    ["ssl_ca_file", "ssl_crl_file", "ssl_crl_dir"] as const
  )
    .map((name) => tlsSetting(server, name))
    .map((value) => (value === "" ? null : resolve(dataDirectory, value)));
  const certificateFile = resolve(dataDirectory, tlsSetting(server, "ssl_cert_file"));
  return {
    certificateFile,
    keyFile: resolve(dataDirectory, tlsSetting(server, "ssl_key_file")),
    caFile,
    crlFile,
    crlDirectory,
    issuer: readCertificateSummaries(certificateFile)?.[0]?.issuer ?? null,
    authorities:
      caFile === null ? [] : (readCertificateSummaries(caFile)?.map(({ sha256 }) => sha256) ?? null),
  };
}

function readCertificateSummaries(file: string): readonly CertificateSummary[] | null {
  // The file may have been removed since the server read it. The plan then says that its contents are not
  // known.
  return nullOnError(() => certificateSummariesOf(readFileSync(file, "utf8")));
}

/** Checks which of the things that the primary's data needs are present on this host. */
export async function readPrerequisites(
  programs: Result<Pick<Installation, "binDirectory">, string>,
  dataDirectory: string,
  directories: readonly string[],
): Promise<HostPrerequisites> {
  const pgConfigResult = programs.ok
    ? await runProgram({
        command: [join(programs.value.binDirectory, "pg_config"), "--sharedir"],
        deadlineMs: SHORT_PROGRAM_MS_MAX,
      })
    : programs;
  const extensionDirectory = pgConfigResult.ok ? join(pgConfigResult.value.stdout.trim(), "extension") : null;
  const files =
    extensionDirectory !== null && existsSync(extensionDirectory) ? readdirSync(extensionDirectory) : null;
  return {
    extensions: files?.flatMap((file) => /^(.+)\.control$/.exec(file)?.[1] ?? []) ?? null,
    closedDirectories: directories.filter((directory) => !mayCreateIn(directory)),
    whyNoPrograms: programs.ok ? null : programs.error,
    unreadable: existsSync(dataDirectory) ? unreadableIn(dataDirectory) : [],
  };
}

/**
 * Returns the paths in a directory that this user cannot read. PostgreSQL's own directories are skipped: they
 * may have millions of files, and people leave their files at the top level or in a directory of their own.
 */
function unreadableIn(directory: string): readonly string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isSymbolicLink() || /^(?:base|global|pg_\w+|postmaster\.pid)$/.test(entry.name)) return [];
    if (!mayAccess(path, constants.R_OK | (entry.isDirectory() ? constants.X_OK : 0)))
      return existsSync(path) ? [path] : [];
    return entry.isDirectory() ? unreadableIn(path) : [];
  });
}

/**
 * Checks whether files can be created in a directory. For a missing directory the nearest existing parent is
 * checked, because a clone creates the missing ones.
 */
function mayCreateIn(directory: string): boolean {
  if (!existsSync(directory) && dirname(directory) !== directory) return mayCreateIn(dirname(directory));
  return mayAccess(directory, constants.W_OK | constants.X_OK);
}
