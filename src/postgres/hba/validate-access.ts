/**
 * Lets PostgreSQL itself validate new `pg_hba.conf` and `pg_ident.conf` files. The `postgres` program is
 * started in an empty directory beside the data. It reads both files, and then exits because the directory
 * has no WAL.
 *
 * The test neither touches nor needs a running server. `pg_hba_file_rules` is no alternative, because it
 * reads only the running server's own file. The new rules would have to be written to that file, and a reload
 * or a crash at that moment would apply them.
 */

import { existsSync, mkdtempDisposableSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { AccessFault, AccessTestResult } from "../../cluster/hba/access-test-result.ts";
import type { CustomTls } from "../../cluster/identity/custom-tls.ts";
import { createSkeletonWithoutWal, withRealOrScratchData } from "../parameters/dry-start.ts";
import { runScratch, type ScratchSettings } from "../scratch-server.ts";

export interface AccessTestOptions {
  readonly binDirectory: string;
  readonly version: string;
  /** The real data directory. Its control file is copied, because PostgreSQL does not start without one. */
  readonly dataDirectory: string;
  /** The directory in which the test's temporary directory is created. */
  readonly workDirectory: string;
  readonly caFile: string;
  readonly certificateFile: string;
  readonly keyFile: string;
  /** The file with the certificate revocation lists, if there are any. */
  readonly crlFile?: string;
  /** `hba` and `ident` are the complete texts of `pg_hba.conf` and `pg_ident.conf`. */
  readonly hba: string;
  readonly ident: string;
}

/** A test takes a tenth of a second, but much longer on a busy host. So only a lack of progress ends it. */
const TEST_STILL_MS_MAX = 20_000;
/** The deadline of a test that must not hold up its caller, such as a promotion. */
export const HURRIED_TEST_MS_MAX = 4_000;
const TEST_DIRECTORY_PREFIX = "access-trial-";
/**
 * Tests the two files. Invalid rules never make the promise reject. If the test could not run, the result
 * says why.
 */
export async function testAccessRules(
  options: AccessTestOptions,
  deadlineMs?: number,
): Promise<AccessTestResult> {
  const { dataDirectory, workDirectory, caFile, certificateFile, keyFile, hba, ident, version } = options;
  const requiredFiles = [
    join(dataDirectory, "global/pg_control"),
    join(dataDirectory, "PG_VERSION"),
    caFile,
    certificateFile,
    keyFile,
  ];
  const missing = requiredFiles.find((file) => !existsSync(file));
  if (missing !== undefined) return { kind: "untried", why: `there is no ${missing} yet` };
  using temporaryDirectory = mkdtempDisposableSync(join(workDirectory, TEST_DIRECTORY_PREFIX));
  const directory = temporaryDirectory.path;
  const testDataDirectory = join(directory, "data");
  createSkeletonWithoutWal(dataDirectory, testDataDirectory);
  const files = { conf: "", hba, ident };
  for (const [name, text] of Object.entries(files))
    writeFileSync(join(directory, name), text, { mode: 0o600 });
  const run = await runScratch({
    binDirectory: options.binDirectory,
    dataDirectory: testDataDirectory,
    settings: settingsOf(options, directory),
    ...(deadlineMs === undefined ? { stillMs: TEST_STILL_MS_MAX } : { deadlineMs }),
  });
  if (!run.ok && run.error.stderr.trim() === "") return { kind: "untried", why: run.error.message };
  // The server is expected to exit with an error, because it has no data, so only its log decides the result.
  return resultFromServerLog(run.ok ? run.value.stderr : run.error.stderr, {
    hba,
    hbaFile: join(directory, "hba"),
    version,
  });
}

/** Runs `testAccessRules` before the host's first start, when the host may have no data. */
export async function testAccessRulesUnconfigured(options: AccessTestOptions): Promise<AccessTestResult> {
  using temporaryDirectory = mkdtempDisposableSync(join(options.workDirectory, TEST_DIRECTORY_PREFIX));
  const result = await withRealOrScratchData(
    { ...options, scratchDirectory: join(temporaryDirectory.path, "data") },
    (dataDirectory) => testAccessRules({ ...options, dataDirectory }),
  );
  return result.ok ? result.value : { kind: "untried", why: result.error };
}

/**
 * Tests whether PostgreSQL can load the TLS certificates that the user has supplied. Which certificates
 * OpenSSL accepts depends on the host's policy. With a rejected certificate a reload changes nothing, and the
 * next start fails.
 *
 * @returns PostgreSQL's reason for refusing the certificates. Null if it accepts them, or if the host has no
 * data to test them with.
 */
export async function testUserCertificates(
  options: Omit<AccessTestOptions, "hba" | "ident">,
  { shown, clients }: CustomTls,
): Promise<string | null> {
  using temporaryDirectory = mkdtempDisposableSync(join(options.workDirectory, TEST_DIRECTORY_PREFIX));
  const directory = temporaryDirectory.path;
  const writeTemporaryFile = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const files = {
    ...options,
    ...(shown == null
      ? {}
      : {
          certificateFile: writeTemporaryFile("certificate-file", shown.certificatePem),
          keyFile: writeTemporaryFile("key-file", shown.privateKeyPem),
        }),
    ...(clients == null ? {} : { caFile: writeTemporaryFile("client-ca-file", clients.caPem) }),
    ...(clients?.revocationsPem == null
      ? {}
      : { crlFile: writeTemporaryFile("client-crl-file", clients.revocationsPem) }),
    hba: "local all all reject\n",
    ident: "",
  };
  const result = await testAccessRules(files, HURRIED_TEST_MS_MAX);
  const failureOutput = result.kind === "untried" ? result.why.replaceAll(`${directory}/`, "") : "";
  return (
    /FATAL: +(.*"(?:certificate|key|client-ca|client-crl)-file".*|check of private key.*)/.exec(
      failureOutput,
    )?.[1] ?? null
  );
}

/** Removes the temporary directories that killed tests have left behind. */
export function removeLeftoverTestDirectories(workDirectory: string): void {
  if (!existsSync(workDirectory)) return;
  for (const name of readdirSync(workDirectory)) {
    if (name.startsWith(TEST_DIRECTORY_PREFIX))
      rmSync(join(workDirectory, name), { recursive: true, force: true });
  }
}

function settingsOf(options: AccessTestOptions, directory: string): ScratchSettings {
  return {
    config_file: join(directory, "conf"),
    hba_file: join(directory, "hba"),
    ident_file: join(directory, "ident"),
    ssl: "on",
    ssl_ca_file: options.caFile,
    ssl_cert_file: options.certificateFile,
    ssl_key_file: options.keyFile,
    ssl_crl_file: options.crlFile ?? "",
    shared_buffers: "16",
    max_connections: "4",
    max_wal_senders: "0",
    wal_level: "minimal",
    // PostgreSQL needs both to be two segments or more, and a segment has up to 1 GB. The test writes no WAL.
    min_wal_size: "2GB",
    max_wal_size: "2GB",
    fsync: "off",
    log_line_prefix: "",
    log_min_messages: "log",
  };
}

interface TestedRules {
  readonly hba: string;
  readonly hbaFile: string;
  readonly version: string;
}

/**
 * Derives the result from the test server's log. PostgreSQL loads the two files after it starts to listen and
 * before it turns to the data, so the messages between these points are errors in the files.
 */
export function resultFromServerLog(
  stderr: string,
  { hba, hbaFile, version }: TestedRules,
): AccessTestResult {
  const entries = parseLogEntries(stderr);
  const listeningIndex = entries.findIndex(({ text }) => text.startsWith("LOG:  listening on Unix socket"));
  const entriesAfterListening = entries.slice(listeningIndex + 1);
  const finalIndex = entriesAfterListening.findIndex(({ text }) =>
    /^(FATAL|PANIC):|^LOG: {2}database system /.test(text),
  );
  const finalMessage = entriesAfterListening[finalIndex]?.text ?? "";
  if (listeningIndex === -1 || finalIndex === -1)
    return { kind: "untried", why: `PostgreSQL reported: ${stderr.trim().slice(-500)}` };
  const lines = hba.split("\n");
  const faults = entriesAfterListening.slice(0, finalIndex).map(({ text, context }): AccessFault => {
    const message = text.replace(/^[A-Z]+:\s+/, "");
    const location = /line (\d+) of configuration file "(.*)"/.exec(context ?? "");
    return { line: location?.[2] === hbaFile ? (lines[Number(location[1]) - 1] ?? null) : null, message };
  });
  const hasLoaded = finalMessage.startsWith("LOG:  database system ");
  if (!hasLoaded && !finalMessage.includes("could not load"))
    return { kind: "untried", why: `the test server exited before it read the rules: ${finalMessage}` };
  if (faults.length > 0) return { kind: "bad", version, faults };
  return hasLoaded
    ? { kind: "good", version }
    : { kind: "bad", version, faults: [{ line: null, message: finalMessage.replace(/^[A-Z]+:\s+/, "") }] };
}

interface LogEntry {
  readonly text: string;
  readonly context: string | null;
}

function parseLogEntries(stderr: string): readonly LogEntry[] {
  const entries: { text: string; context: string | null }[] = [];
  for (const line of stderr.split("\n")) {
    const last = entries.at(-1);
    if (/^(LOG|WARNING|ERROR|FATAL|PANIC|NOTICE|INFO):/.test(line))
      entries.push({ text: line, context: null });
    else if (line.startsWith("CONTEXT:") && last !== undefined) last.context = line;
  }
  return entries;
}
