import { type FileHandle, open, rm } from "node:fs/promises";
import { renderBytes } from "../../base/byte-size.ts";
import { messageOf } from "../../base/message-of.ts";
import type { MemberFiles } from "../../cluster/monitoring/support-files.ts";
import { documentWithoutSecrets } from "../../cluster/monitoring/without-secrets.ts";
import { type ClientOptions, clientCommand, openClient, printResult } from "../client/client-command.ts";
import { resolveConnection } from "../client/connection.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";

/**
 * The deadline for one member's files. It is long enough for a member whose disk, supervisor and PostgreSQL
 * all hang.
 */
const MEMBER_DEADLINE_MS = 60_000;

interface Bundle {
  /**
   * The cluster's status as the contacted member sees it. Null if some member has sent its own `status.json`,
   * or if no member answered.
   */
  readonly status: unknown;
  readonly members: readonly MemberFiles[];
  /** Why the list of the cluster's members could not be obtained, or null if it was. */
  readonly problem: string | null;
}

const PRIVACY_NOTICE =
  "Passwords, keys, tokens, commands and statements are left out. Names, addresses, paths and the reasons that people gave are not.\n";

/** Defines `guacamole support-bundle`. */
export function supportBundleCommand(ports: CliPorts) {
  return clientCommand("support-bundle")
    .summary("collect state, history, settings and logs of all members in one archive, with secrets masked")
    .description(
      "Writes a .tar.gz for diagnosing an incident: each member's view of the cluster, failovers, events, settings, and the most recent log lines. Read it before you share it. It needs the admin scope, but no quorum. On a host whose member is not running, it collects that host's files. It exits with 0 if the archive was written, and lists anything that is missing from it.",
    )
    .argument("[file]", "a new file; only its owner can read it (default: guacamole-support-TIME.tar.gz)")
    .addHelpText("after", "\nExample:\n  sudo guacamole support-bundle incident.tar.gz")
    .action(async (givenFile, options) => {
      const at = new Date(ports.clock.wallMs()).toISOString();
      const folder = `guacamole-support-${at.replace(/[-:]|\.\d+/g, "")}`;
      const file = givenFile ?? `${folder}.tar.gz`;
      // The file is created first, so that nobody waits for a bundle that cannot be written.
      const handle = await createFile(file);
      try {
        const bundle = await unlessInterrupted(collectBundle(ports, options), ports.interrupted);
        const archive = await packArchive(folder, bundle, renderContents(bundle, ports.version, at));
        await writeArchive(handle, archive, file);
        const members = bundle.members.flatMap(({ member, files }) => (files.length > 0 ? member : []));
        const result = { file, bytes: archive.length, members, missing: describeMissingFiles(bundle) };
        printResult(ports, options.output, result, ({ bytes, missing }) => {
          const memberNames = members.length === 0 ? "no member" : members.join(", ");
          return `${file}: ${renderBytes(bytes)}, with files of ${memberNames}.\n${renderMissingFiles(missing)}${PRIVACY_NOTICE}`;
        });
      } catch (error) {
        await rm(file, { force: true });
        throw error;
      } finally {
        await handle.close();
      }
    });
}

async function collectBundle(ports: CliPorts, options: ClientOptions): Promise<Bundle> {
  const { targets } = await resolveConnection(ports, options);
  // With `--socket` but without `--config`, the member's configuration file is unknown, so this host's files
  // are not read.
  const isLocal =
    targets[0]?.kind === "unix" && (options.socket === undefined || options.config !== undefined);
  const localFiles = isLocal ? await ports.readHostFiles(options.config ?? null) : null;
  const client = await openClient(ports, options);
  const status = await client.get("/v1/cluster").catch((error: unknown) => {
    if (localFiles === null || !(error instanceof CliError)) throw error;
    return error;
  });
  if (status instanceof CliError) {
    const problem = "its member gave no status, so only the host's files were read";
    return {
      status: null,
      members: localFiles === null ? [] : [{ ...localFiles, problem }],
      problem: status.message,
    };
  }
  const memberFiles = await Promise.all(status.members.map(({ name }) => fetchMemberFiles(client, name)));
  const members = memberFiles.map((each) =>
    each.member === localFiles?.member ? withLocalFiles(each, localFiles) : each,
  );
  // A member's own status.json is preferred, because the member knows which secrets to mask.
  const hasMemberStatus = memberFiles.some(({ files }) =>
    files.some(({ name, state }) => name === "status.json" && state === "included"),
  );
  return { status: hasMemberStatus ? null : documentWithoutSecrets(status, []), members, problem: null };
}

async function fetchMemberFiles(client: Client, member: string): Promise<MemberFiles> {
  try {
    const path = `/v1/support-files?member=${encodeURIComponent(member)}`;
    return await client.transport.get<MemberFiles>(path, MEMBER_DEADLINE_MS);
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    const { status } = error.problem ?? {};
    if (status === 401 || status === 403) throw error;
    return { member, files: [], problem: error.message };
  }
}

/**
 * Adds the files that this command has read locally to those that the local member has sent. The command may
 * be able to read more than the member, such as the journal under sudo.
 */
function withLocalFiles(sentFiles: MemberFiles, localFiles: MemberFiles): MemberFiles {
  const files = new Map(sentFiles.files.map((file) => [file.name, file]));
  for (const file of localFiles.files) {
    const state = files.get(file.name)?.state;
    if (state === undefined || (state === "missing" && file.state === "included")) files.set(file.name, file);
  }
  return { ...sentFiles, files: [...files.values()] };
}

function packArchive(folder: string, { status, members }: Bundle, contents: string): Promise<Uint8Array> {
  const entries: Record<string, string> = { [`${folder}/CONTENTS.txt`]: contents };
  if (status !== null) entries[`${folder}/status.json`] = `${JSON.stringify(status, null, 2)}\n`;
  for (const { member, files } of members)
    for (const { name, state, text } of files)
      if (state === "included") entries[`${folder}/members/${member}/${name}`] = text;
  return new Bun.Archive(entries, { compress: "gzip" }).bytes();
}

function unlessInterrupted<T>(work: Promise<T>, interrupted: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = () => reject(new CliError(EXIT.refused, "Interrupted. No file was written."));
    if (interrupted.aborted) stop();
    interrupted.addEventListener("abort", stop, { once: true });
    work.then(resolve, reject);
  });
}

async function createFile(file: string): Promise<FileHandle> {
  if (file === "-")
    throw new CliError(EXIT.usage, "The bundle cannot go to standard output.", "Name a file.");
  try {
    return await open(file, "wx", 0o600);
  } catch (error) {
    const exists = (error as NodeJS.ErrnoException).code === "EEXIST";
    const why = exists ? "already exists" : `cannot be written: ${messageOf(error)}`;
    throw new CliError(EXIT.usage, `${file} ${why}`, "Name another file, such as /tmp/incident.tar.gz.");
  }
}

async function writeArchive(handle: FileHandle, archive: Uint8Array, file: string): Promise<void> {
  try {
    await handle.writeFile(archive);
    await handle.sync();
  } catch (error) {
    const hint = "Name a file on a disk that has room.";
    throw new CliError(EXIT.failed, `${file} could not be written: ${messageOf(error)}`, hint);
  }
}

/** Returns one line for each part that could not be collected, with the reason. */
function describeMissingFiles({ members, problem }: Bundle): readonly string[] {
  return [
    ...(problem === null ? [] : [`the cluster's state and the other members: ${problem}`]),
    ...members.flatMap(({ member, files, problem }) => [
      ...(problem === null ? [] : [`${files.length === 0 ? "all" : "a part"} of ${member}: ${problem}`]),
      ...files.flatMap(({ name, state, note }) => (state === "missing" ? `${member}/${name}: ${note}` : [])),
    ]),
  ];
}

/** Renders the missing parts as a paragraph. */
function renderMissingFiles(gaps: readonly string[]): string {
  if (gaps.length === 0) return "Nothing is missing.\n";
  return `Missing:\n${gaps.map((gap) => `  ${gap}\n`).join("")}`;
}

/** Renders `CONTENTS.txt`, the bundle's table of contents. */
function renderContents(bundle: Bundle, version: string, at: string): string {
  const lists = bundle.members.map(({ member, files, problem }) => {
    const lines = files.map(({ name, state, text, note }) => {
      const size = state === "included" ? renderBytes(Buffer.byteLength(text)) : state;
      return `  ${name.padEnd(26)}${size.padEnd(10)}${note ?? ""}`.trimEnd();
    });
    return `${[`members/${member}/`, ...lines, ...(problem === null ? [] : [`  Nothing${files.length === 0 ? "" : " else"}: ${problem}`])].join("\n")}\n`;
  });
  return [
    `Support bundle, made at ${at} by guacamole ${version}\n${PRIVACY_NOTICE}`,
    renderMissingFiles(describeMissingFiles(bundle)),
    ...(bundle.status === null ? [] : ["status.json: the cluster, as the member that was asked sees it\n"]),
    ...lists,
  ].join("\n");
}
