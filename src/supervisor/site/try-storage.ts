/**
 * Tests the WAL archive and the backup location as a primary would use them, with a small file that is not
 * WAL. Storage may hang, so no synchronous call touches it.
 */
import { open, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { DeadlineExceeded, within } from "../../base/within.ts";
import { toolInCommand } from "../../cluster/backup/archive-setting.ts";
import { type BackupTool, type PgBackRest, placeOfStanza } from "../../cluster/backup/backup-tool.ts";
import { type ArchivePlace, archivePlaceOf, firstProgramOf } from "../../cluster/site/archive-place.ts";
import type { StorageTrial, Verdict } from "../../cluster/site/trials.ts";
import { maskedText } from "../../cluster/spec/secrets.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { foreignSegmentAmong } from "../../postgres/backup/directory-archive.ts";
import {
  areEncrypted,
  logOptions,
  pgbackrestCommand,
  shellCommand,
  stanzasInInfo,
  withoutHeaders,
} from "../../postgres/backup/pgbackrest.ts";
import { runProgram, serverEnvironment } from "../../system/program.ts";
import { requireMounted } from "../backup/backup-mount.ts";
import { whyUnable } from "../backup/pgbackrest-driver.ts";
import { pathOfServer, whyNoArchiveIn } from "../backup/try-archive.ts";
import type { Parts } from "../parts.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";

type Request = SupervisorRequest<"try-storage">;

/**
 * The time limit for one access to storage. It is shorter than the message's deadline, so that the reason for
 * a failure reaches the member.
 */
const STORAGE_MS = 20_000;
/**
 * The history file of a timeline that no cluster reaches. `archive-get` for this name reads the stanza and
 * the data directory, and fetches nothing.
 */
const NO_WAL = "7FFFFFFF.history";

/**
 * The locations with a request that has missed its deadline and still hangs. A hanging file system blocks one
 * thread for each request, so it gets no more requests until that one returns.
 */
const unanswered = new Set<string>();

/**
 * The location of the last test file, by data directory. The server may have stopped since it was written, or
 * have been given another archive.
 */
const writtenTo = new Map<string, ArchivePlace>();

/**
 * The host's pgBackRest configuration may have options that are meant for PostgreSQL's archiver. Unless they
 * are overridden, `archive-push` would search for the file in a queue of WAL, or read a data directory that a
 * new site does not have yet.
 */
const PUSH_ONE_FILE = ["--no-archive-async", "--reset-archive-push-queue-max", "--reset-pg1-path"];

/** Answers the message `try-storage`. @throws {Error} if the step `seek` or `remove` fails. */
export async function tryStorage(
  parts: Pick<Parts, "paths" | "clock">,
  request: Request,
): Promise<StorageTrial> {
  const { step, archiveCommand, tool } = request;
  const trial = new Trial(parts, request);
  const archive = archiveCommand === "" ? null : archivePlaceOf(archiveCommand);
  // pgBackRest's backups need their WAL in their stanza. So if no other archive is known, that stanza is the
  // archive, or is going to be.
  const place = archive ?? (tool?.kind === "pgbackrest" ? tool : null);
  if (step === "seek") return place === null ? {} : trial.inTime(place, () => trial.seek(place));
  if (step === "remove") {
    const last = writtenTo.get(parts.paths.dataDirectory);
    // pgBackRest has no public command that removes a file, so its test file stays until the next test
    // overwrites it.
    if (last?.kind === "directory") await trial.inTime(last, () => trial.removeFrom(last.directory));
    return {};
  }
  if (place !== null) writtenTo.set(parts.paths.dataDirectory, place);
  const written =
    place === null ? null : await trial.judged(place, () => trial.write(place, place === archive));
  const ofArchive = archive === null && archiveCommand !== "" ? await trial.ownCommand() : archive && written;
  const backups = tool === null ? null : await trial.backups(tool, place, written);
  return {
    ...(ofArchive === null ? {} : { archive: ofArchive }),
    ...(backups === null ? {} : { backups }),
    ...trial.found,
  };
}

class Trial {
  readonly found: { hasFile?: boolean; usesPush?: boolean; isEncrypted?: boolean } = {};
  readonly #paths: Parts["paths"];
  readonly #clock: Parts["clock"];
  readonly #request: Request;
  readonly #names: readonly string[];

  constructor({ paths, clock }: Pick<Parts, "paths" | "clock">, request: Request) {
    this.#paths = paths;
    this.#clock = clock;
    this.#request = request;
    this.#names = request.ids.map((id) => `.guacamole-trial-${id.replaceAll(/[^\w-]/g, "")}`);
  }

  async inTime<T>(place: ArchivePlace | BackupTool, work: () => Promise<T>): Promise<T> {
    const what = nameOf(place);
    if (unanswered.has(what)) throw new DeadlineExceeded(what, STORAGE_MS);
    const begun = work();
    try {
      return await within(begun, STORAGE_MS, { clock: this.#clock, what });
    } catch (error) {
      if (error instanceof DeadlineExceeded) {
        unanswered.add(what);
        void Promise.allSettled([begun]).then(() => unanswered.delete(what));
      }
      throw error;
    }
  }

  async judged(place: ArchivePlace | BackupTool, work: () => Promise<void>): Promise<Verdict> {
    try {
      await this.inTime(place, work);
      return { state: "ready", why: `${nameOf(place)} accepted a test file` };
    } catch (error) {
      return { state: "lacking", why: maskedText(messageOf(error)) };
    }
  }

  async write(place: ArchivePlace, isArchive: boolean): Promise<void> {
    if (place.kind === "pgbackrest") return this.#writeStanza(place, isArchive);
    const [{ directory, isManaged }, { system }] = [place, this.#request];
    const why = isManaged ? await whyNoArchiveIn(directory, this.#paths.dataDirectory) : null;
    if (why !== null) throw new Error(why);
    const names = (await readdir(directory)).filter((name) => !this.#names.includes(name));
    if (
      isManaged &&
      names.length === 0 &&
      (await stat(directory)).dev === (await stat(`${directory}/..`)).dev
    )
      throw new Error(`${directory} is empty. Is its disk mounted?`);
    const foreign = system === undefined ? null : await foreignSegmentAmong(directory, names, system);
    if (foreign !== null) throw new Error(`${directory} has WAL of another cluster, such as ${foreign}`);
    await this.#writeInto(directory);
    this.found.hasFile = true;
  }

  async #writeInto(directory: string): Promise<void> {
    for (const name of this.#names) {
      // The file is readable by everyone, because the other site may run as another user.
      await using file = await open(join(directory, name), "w", 0o644);
      await file.writeFile(this.#request.nonce);
      await file.sync();
    }
  }

  /**
   * Pushes the test file to pgBackRest as PostgreSQL pushes a history file. pgBackRest stores it in every
   * repository.
   */
  async #writeStanza(tool: PgBackRest, isArchive: boolean): Promise<void> {
    const { system, nonce, archiveCommand } = this.#request;
    await this.#requireStanza(tool);
    for (const name of this.#names) {
      await using file = this.#ownFile(name);
      await writeFile(file.path, nonce);
      await this.#run({ ...tool, repository: null }, ...PUSH_ONE_FILE, "archive-push", file.path);
    }
    Object.assign(this.found, { hasFile: true, usesPush: true });
    if (!isArchive || system === undefined || toolInCommand(archiveCommand) !== null) return;
    // A hand-written `archive_command` takes `pg1-path` from pgBackRest's configuration file, so this call
    // tests that setting in the same way.
    await this.#run(tool, "archive-get", NO_WAL, join(this.#paths.stateDirectory, NO_WAL));
  }

  /**
   * Returns the temporary local file that pgBackRest reads or writes. Its name has only letters, digits and
   * dots, which is what PostgreSQL guarantees to an archive command.
   */
  #ownFile(trialName: string) {
    const name = trialName.replaceAll(/[_-]/g, ".");
    const path = join(this.#paths.stateDirectory, name);
    return { name, path, [Symbol.asyncDispose]: () => rm(path, { force: true }) };
  }

  async seek(place: ArchivePlace): Promise<StorageTrial> {
    const contents: (string | null)[] = [];
    if (place.kind === "directory")
      for (const name of this.#names)
        contents.push(await unlessMissing(readFile(join(place.directory, name), "utf8")));
    else
      for (const { key, system } of await this.#stanzas(place))
        for (const name of system === null ? [] : this.#names)
          contents.push(...(await this.#fetch({ ...place, repository: key }, name)));
    return { ...this.found, hasFile: contents.includes(this.#request.nonce), usesPush: true };
  }

  /**
   * Fetches a test file from one repository.
   * @returns the contents at both locations where such a file can be.
   */
  async #fetch(tool: PgBackRest, name: string): Promise<readonly (string | null)[]> {
    await using file = this.#ownFile(name);
    await this.#run(tool, `--pg1-path=${this.#paths.dataDirectory}`, "archive-get", file.name, file.path);
    // Releases before 0.6.0 put the file beside the stanza's info file, and do not encrypt it.
    const asItIs = [`--repo${tool.repository}-cipher-type=none`, "--ignore-missing"];
    const old = await this.#run(tool, ...asItIs, "repo-get", `archive/${tool.stanza}/${name}`);
    return [await unlessMissing(readFile(file.path, "utf8")), old];
  }

  async removeFrom(directory: string): Promise<void> {
    for (const name of this.#names) await rm(join(directory, name), { force: true });
  }

  /**
   * Judges a custom `archive_command` only by whether its program exists. Running the command would need real
   * WAL, and a standby's WAL in the archive would mislead a restore.
   */
  async ownCommand(): Promise<Verdict> {
    const program = firstProgramOf(this.#request.archiveCommand);
    if (program !== null) {
      const ran = await runProgram({
        command: ["/bin/sh", "-c", 'command -v "$1"', "sh", program],
        directory: this.#paths.dataDirectory,
        environment: { PATH: pathOfServer(this.#paths.dataDirectory) },
        deadlineMs: STORAGE_MS,
      });
      const why = `archive_command begins with ${program}, which PostgreSQL does not find`;
      if (!ran.ok && ran.error.exitCode !== undefined) return { state: "lacking", why };
    }
    return {
      state: "untried",
      why: "its archive_command or archive_library is a custom one, which only a primary can run",
    };
  }

  /** Tests the backup location. @param written the verdict on writing the test file to `place`. */
  async backups(tool: BackupTool, place: ArchivePlace | null, written: Verdict | null): Promise<Verdict> {
    if (tool.kind === "pg_basebackup")
      return this.judged(tool, async () => {
        await requireMounted(this.#paths.backupMountFile, tool.directory);
        await this.#writeInto(tool.directory);
        // If the backup directory is also the archive, the file stays until the other site has searched for
        // it.
        if (place?.kind !== "directory" || place.directory !== tool.directory)
          await this.removeFrom(tool.directory);
      });
    if (
      place?.kind !== "pgbackrest" ||
      place.stanza !== tool.stanza ||
      written === null ||
      this.#request.archiveCommand === ""
    )
      return {
        state: "lacking",
        why: `pgBackRest's backups need their WAL in the stanza ${tool.stanza}, and it is not archived there`,
      };
    if (written.state !== "ready") return written;
    return this.judged(tool, async () => {
      const why = await whyUnable(tool, this.#paths.dataDirectory);
      if (why !== null) throw new Error(why);
      if (place.program !== tool.program || place.configFile !== tool.configFile)
        await this.#requireStanza(tool);
    });
  }

  /** Returns the stanza's state in each repository. @throws {Error} if a repository cannot be read. */
  async #stanzas(tool: PgBackRest) {
    const output = await this.#run({ ...tool, repository: null }, "--output=json", "info");
    const stanzas = stanzasInInfo(tool, output);
    for (const { problem } of stanzas) if (problem !== undefined) throw new Error(problem);
    if (stanzas.every(({ system }) => system !== null)) this.found.isEncrypted = areEncrypted(tool, output);
    return stanzas;
  }

  /** @throws {Error} unless every repository accepts this cluster's WAL. */
  async #requireStanza(tool: PgBackRest): Promise<void> {
    const offline = [`--pg1-path=${this.#paths.dataDirectory}`, "--no-online"];
    const create = shellCommand(
      pgbackrestCommand({ ...tool, repository: null }, ...offline, "stanza-create"),
    );
    for (const { key, system } of await this.#stanzas(tool)) {
      if (system === null)
        throw new Error(
          `pgBackRest's repository ${key} has no stanza ${tool.stanza}. Mount it, or if it is a new one, run this as PostgreSQL's system user: ${create}`,
        );
      if (system !== (this.#request.system ?? system))
        throw new Error(
          `the stanza ${tool.stanza} in pgBackRest's repository ${key} belongs to another cluster, or to another major version`,
        );
    }
  }

  async #run(tool: PgBackRest, ...words: readonly string[]): Promise<string> {
    const { dataDirectory } = this.#paths;
    const ran = await runProgram({
      command: pgbackrestCommand(tool, ...logOptions("off"), ...words),
      environment: { ...serverEnvironment(process.env, dataDirectory), PATH: pathOfServer(dataDirectory) },
      keepsAllOutput: true,
      deadlineMs: STORAGE_MS,
    });
    if (ran.ok) return ran.value.stdout.trim();
    // pgBackRest reports a missing file by exit code 1 without a message.
    if (ran.error.exitCode === 1 && ran.error.stderr.trim() === "") return "";
    throw new Error(withoutHeaders(ran.error.message));
  }
}

function nameOf(place: ArchivePlace | BackupTool): string {
  return place.kind === "pgbackrest" ? placeOfStanza(place.stanza) : place.directory;
}
