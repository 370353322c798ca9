/**
 * Tests the WAL archive and the backup location as a primary would use them, with a small file that is not
 * WAL. Storage may hang, so no synchronous call touches it.
 */
import { open, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { DeadlineExceeded, within } from "../../base/within.ts";
import { pgbackrestInCommand } from "../../cluster/backup/archive-setting.ts";
import {
  type BackupTool,
  describeStanzaLocation,
  type PgBackRest,
} from "../../cluster/backup/backup-tool.ts";
import {
  type ArchiveLocation,
  archiveLocationOf,
  firstProgramOf,
} from "../../cluster/site/archive-location.ts";
import type { StorageTestResult, Verdict } from "../../cluster/site/readiness-results.ts";
import { maskedText } from "../../cluster/spec/secrets.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { foreignSegmentAmong } from "../../postgres/backup/directory-archive.ts";
import {
  areRepositoriesEncrypted,
  logOptions,
  pgbackrestCommand,
  pgbackrestEnvironment,
  shellCommand,
  shortenPgbackrestError,
  stanzasInInfo,
  withoutWarnings,
} from "../../postgres/backup/pgbackrest.ts";
import { runProgram } from "../../system/program.ts";
import { requireMounted } from "../backup/backup-mount.ts";
import { searchPathOfServer, whyCannotArchiveInto } from "../backup/check-archive-directory.ts";
import { whyPgbackrestCannotBackUp } from "../backup/pgbackrest-driver.ts";
import type { SupervisorComponents } from "../components.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";

type Request = SupervisorRequest<"try-storage">;

/**
 * The time limit for one access to storage. It is shorter than the message's deadline, so that the reason for
 * a failure reaches the member.
 */
const STORAGE_MS_MAX = 20_000;
/**
 * The history file of a timeline that no cluster reaches. `archive-get` for this name reads the stanza and
 * the data directory, and fetches nothing.
 */
const NONEXISTENT_HISTORY_FILE = "7FFFFFFF.history";

/**
 * The locations with a request that has missed its deadline and still hangs. A hanging file system blocks one
 * thread for each request, so it gets no more requests until that one returns.
 */
const hangingLocations = new Set<string>();

/**
 * The location of the last test file, by data directory. The server may have stopped since it was written, or
 * have been given another archive.
 */
const testFileLocations = new Map<string, ArchiveLocation>();

/**
 * The host's pgBackRest configuration may have options that are meant for PostgreSQL's archiver. Unless they
 * are overridden, `archive-push` would search for the file in a queue of WAL, or read a data directory that a
 * new site does not have yet.
 */
const SINGLE_PUSH_OPTIONS = ["--no-archive-async", "--reset-archive-push-queue-max", "--reset-pg1-path"];

/** Answers the message `try-storage`. @throws {Error} if the step `seek` or `remove` fails. */
export async function testStorage(
  parts: Pick<SupervisorComponents, "paths" | "clock">,
  request: Request,
): Promise<StorageTestResult> {
  const { step, archiveCommand, tool } = request;
  const test = new StorageTest(parts, request);
  const archive = archiveCommand === "" ? null : archiveLocationOf(archiveCommand);
  // pgBackRest's backups need their WAL in their stanza. So if no other archive is known, that stanza is the
  // archive, or is going to be.
  const location = archive ?? (tool?.kind === "pgbackrest" ? tool : null);
  if (step === "seek")
    return location === null ? {} : test.withDeadline(location, () => test.search(location));
  if (step === "remove") {
    const lastLocation = testFileLocations.get(parts.paths.dataDirectory);
    // pgBackRest has no public command that removes a file, so its test file stays until the next test
    // overwrites it.
    if (lastLocation?.kind === "directory")
      await test.withDeadline(lastLocation, () => test.removeTestFilesFrom(lastLocation.directory));
    return {};
  }
  if (location !== null) testFileLocations.set(parts.paths.dataDirectory, location);
  const writeVerdict =
    location === null
      ? null
      : await test.verdictOf(location, () => test.writeTestFile(location, location === archive));
  const archiveVerdict =
    archive === null && archiveCommand !== "" ? await test.judgeCustomCommand() : archive && writeVerdict;
  const backups = tool === null ? null : await test.backups(tool, location, writeVerdict);
  return {
    ...(archiveVerdict === null ? {} : { archive: archiveVerdict }),
    ...(backups === null ? {} : { backups }),
    ...test.findings,
  };
}

class StorageTest {
  readonly findings: { hasFile?: boolean; isEncrypted?: boolean } = {};
  readonly #paths: SupervisorComponents["paths"];
  readonly #clock: SupervisorComponents["clock"];
  readonly #request: Request;
  readonly #testFileNames: readonly string[];

  constructor({ paths, clock }: Pick<SupervisorComponents, "paths" | "clock">, request: Request) {
    this.#paths = paths;
    this.#clock = clock;
    this.#request = request;
    this.#testFileNames = request.ids.map((id) => `.guacamole-trial-${id.replaceAll(/[^\w-]/g, "")}`);
  }

  async withDeadline<T>(location: ArchiveLocation | BackupTool, work: () => Promise<T>): Promise<T> {
    const locationName = nameOf(location);
    if (hangingLocations.has(locationName)) throw new DeadlineExceeded(locationName, STORAGE_MS_MAX);
    const pending = work();
    try {
      return await within(pending, STORAGE_MS_MAX, { clock: this.#clock, what: locationName });
    } catch (error) {
      if (error instanceof DeadlineExceeded) {
        hangingLocations.add(locationName);
        void Promise.allSettled([pending]).then(() => hangingLocations.delete(locationName));
      }
      throw error;
    }
  }

  async verdictOf(location: ArchiveLocation | BackupTool, work: () => Promise<void>): Promise<Verdict> {
    try {
      await this.withDeadline(location, work);
      return { state: "ready", why: `${nameOf(location)} accepted a test file` };
    } catch (error) {
      return { state: "lacking", why: maskedText(messageOf(error)) };
    }
  }

  async writeTestFile(location: ArchiveLocation, isArchive: boolean): Promise<void> {
    if (location.kind === "pgbackrest") return this.#pushToPgBackRest(location, isArchive);
    const [{ directory, isManaged }, { system }] = [location, this.#request];
    const why = isManaged ? await whyCannotArchiveInto(directory, this.#paths.dataDirectory) : null;
    if (why !== null) throw new Error(why);
    const names = (await readdir(directory)).filter((name) => !this.#testFileNames.includes(name));
    if (
      isManaged &&
      names.length === 0 &&
      (await stat(directory)).dev === (await stat(`${directory}/..`)).dev
    )
      throw new Error(`${directory} is empty. Is its disk mounted?`);
    const foreignSegment = system === undefined ? null : await foreignSegmentAmong(directory, names, system);
    if (foreignSegment !== null)
      throw new Error(`${directory} has WAL of another cluster, such as ${foreignSegment}`);
    await this.#writeInto(directory);
    this.findings.hasFile = true;
  }

  async #writeInto(directory: string): Promise<void> {
    for (const name of this.#testFileNames) {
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
  async #pushToPgBackRest(tool: PgBackRest, isArchive: boolean): Promise<void> {
    const { system, nonce, archiveCommand } = this.#request;
    await this.#requireStanza(tool);
    for (const name of this.#testFileNames) {
      await using file = this.#localFile(name);
      await writeFile(file.path, nonce);
      await this.#runPgBackRest(
        { ...tool, repository: null },
        ...SINGLE_PUSH_OPTIONS,
        "archive-push",
        file.path,
      );
    }
    this.findings.hasFile = true;
    if (!isArchive || system === undefined || pgbackrestInCommand(archiveCommand) !== null) return;
    // A hand-written `archive_command` takes `pg1-path` from pgBackRest's configuration file, so this call
    // tests that setting in the same way.
    await this.#runPgBackRest(
      tool,
      "archive-get",
      NONEXISTENT_HISTORY_FILE,
      join(this.#paths.stateDirectory, NONEXISTENT_HISTORY_FILE),
    );
  }

  /**
   * Returns the temporary local file that pgBackRest reads or writes. Its name has only letters, digits and
   * dots, which is what PostgreSQL guarantees to an archive command.
   */
  #localFile(testFileName: string) {
    const name = testFileName.replaceAll(/[_-]/g, ".");
    const path = join(this.#paths.stateDirectory, name);
    return { name, path, [Symbol.asyncDispose]: () => rm(path, { force: true }) };
  }

  async search(location: ArchiveLocation): Promise<StorageTestResult> {
    const contents: (string | null)[] = [];
    if (location.kind === "directory")
      for (const name of this.#testFileNames)
        contents.push(await unlessMissing(readFile(join(location.directory, name), "utf8")));
    else
      for (const { key, system } of await this.#readStanzaStates(location))
        for (const name of system === null ? [] : this.#testFileNames)
          contents.push(await this.#fetchTestFile({ ...location, repository: key }, name));
    return { ...this.findings, hasFile: contents.includes(this.#request.nonce) };
  }

  /** Fetches a test file from one repository. Returns null if it is not there. */
  async #fetchTestFile(tool: PgBackRest, name: string): Promise<string | null> {
    await using file = this.#localFile(name);
    await this.#runPgBackRest(
      tool,
      `--pg1-path=${this.#paths.dataDirectory}`,
      "archive-get",
      file.name,
      file.path,
    );
    return await unlessMissing(readFile(file.path, "utf8"));
  }

  async removeTestFilesFrom(directory: string): Promise<void> {
    for (const name of this.#testFileNames) await rm(join(directory, name), { force: true });
  }

  /**
   * Judges a custom `archive_command` only by whether its program exists. Running the command would need real
   * WAL, and a standby's WAL in the archive would mislead a restore.
   */
  async judgeCustomCommand(): Promise<Verdict> {
    const program = firstProgramOf(this.#request.archiveCommand);
    if (program !== null) {
      const result = await runProgram({
        command: ["/bin/sh", "-c", 'command -v "$1"', "sh", program],
        directory: this.#paths.dataDirectory,
        environment: { PATH: searchPathOfServer(this.#paths.dataDirectory) },
        deadlineMs: STORAGE_MS_MAX,
      });
      const why = `archive_command begins with ${program}, which PostgreSQL does not find`;
      if (!result.ok && result.error.exitCode !== undefined) return { state: "lacking", why };
    }
    return {
      state: "untried",
      why: "its archive_command or archive_library is a custom one, which only a primary can run",
    };
  }

  /** Tests the backup location. @param writeVerdict the verdict on writing the test file to `location`. */
  async backups(
    tool: BackupTool,
    location: ArchiveLocation | null,
    writeVerdict: Verdict | null,
  ): Promise<Verdict> {
    if (tool.kind === "pg_basebackup")
      return this.verdictOf(tool, async () => {
        await requireMounted(this.#paths.backupMountFile, tool.directory);
        await this.#writeInto(tool.directory);
        // If the backup directory is also the archive, the file stays until the other site has searched for
        // it.
        if (location?.kind !== "directory" || location.directory !== tool.directory)
          await this.removeTestFilesFrom(tool.directory);
      });
    if (
      location?.kind !== "pgbackrest" ||
      location.stanza !== tool.stanza ||
      writeVerdict === null ||
      this.#request.archiveCommand === ""
    )
      return {
        state: "lacking",
        why: `pgBackRest's backups need their WAL in the stanza ${tool.stanza}, and it is not archived there`,
      };
    if (writeVerdict.state !== "ready") return writeVerdict;
    return this.verdictOf(tool, async () => {
      const why = await whyPgbackrestCannotBackUp(tool, this.#paths.dataDirectory);
      if (why !== null) throw new Error(why);
      if (location.program !== tool.program || location.configFile !== tool.configFile)
        await this.#requireStanza(tool);
    });
  }

  /** Returns the stanza's state in each repository. @throws {Error} if a repository cannot be read. */
  async #readStanzaStates(tool: PgBackRest) {
    const output = await this.#runPgBackRest({ ...tool, repository: null }, "--output=json", "info");
    const stanzas = stanzasInInfo(tool, output);
    for (const { problem } of stanzas) if (problem !== undefined) throw new Error(problem);
    if (stanzas.every(({ system }) => system !== null))
      this.findings.isEncrypted = areRepositoriesEncrypted(tool, output);
    return stanzas;
  }

  /** @throws {Error} unless every repository accepts this cluster's WAL. */
  async #requireStanza(tool: PgBackRest): Promise<void> {
    const offline = [`--pg1-path=${this.#paths.dataDirectory}`, "--no-online"];
    const create = shellCommand(
      pgbackrestCommand({ ...tool, repository: null }, ...offline, "stanza-create"),
    );
    for (const { key, system } of await this.#readStanzaStates(tool)) {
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

  async #runPgBackRest(tool: PgBackRest, ...args: readonly string[]): Promise<string> {
    const { dataDirectory } = this.#paths;
    const result = await runProgram({
      command: pgbackrestCommand(tool, ...logOptions("off"), ...args),
      environment: {
        ...pgbackrestEnvironment(process.env, dataDirectory),
        PATH: searchPathOfServer(dataDirectory),
      },
      keepsAllOutput: true,
      deadlineMs: STORAGE_MS_MAX,
    });
    if (result.ok) return result.value.stdout.trim();
    // pgBackRest reports a missing file by exit code 1 without a message.
    if (result.error.exitCode === 1 && withoutWarnings(result.error.stderr).trim() === "") return "";
    throw new Error(shortenPgbackrestError(result.error.message));
  }
}

function nameOf(location: ArchiveLocation | BackupTool): string {
  return location.kind === "pgbackrest" ? describeStanzaLocation(location.stanza) : location.directory;
}
