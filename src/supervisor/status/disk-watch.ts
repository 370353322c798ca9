import { lstat, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { DiskStatus } from "../../cluster/observation.ts";
import { DATA_MARKER_FILE } from "../../postgres/data-conventions.ts";
import { PeriodicTask } from "../process/periodic-task.ts";
import type { StatePaths } from "../state-directory.ts";
import { DiskProbe, exists, PROBE_FILE, type ProbedDirectory } from "./disk-probe.ts";

/** The disks are tested at most about this often, however often the member asks for a report. */
const INTERVAL_MS_MIN = 1_000;

/**
 * Tests the disks that PostgreSQL and its supervisor depend on, each separately. If the state directory is on
 * a device that is tested anyway, it shares that result.
 */
export class DiskWatch {
  readonly #targets: readonly ProbedDirectory[];
  readonly #probes: DiskProbe[] = [];
  readonly #clock: Clock;
  readonly #periodicTests: PeriodicTask;
  #hasServer = false;

  /** @param onChange is called when a disk becomes full or starts to refuse writes, and when it recovers. */
  constructor(paths: StatePaths, clock: Clock, onChange: () => void = () => undefined) {
    this.#clock = clock;
    this.#targets = probeTargetsOf(paths);
    for (const target of this.#targets) {
      // A separate WAL directory never shares the data directory's result. It may have a separate quota of
      // the same size, which fills independently.
      const shareableProbes = target.place === "state" ? [...this.#probes] : [];
      this.#probes.push(new DiskProbe({ ...target, onChange }, clock, shareableProbes));
    }
    this.#periodicTests = new PeriodicTask(INTERVAL_MS_MIN, clock, () => this.#startTests());
  }

  get status(): readonly DiskStatus[] {
    return this.#probes.map(({ status }) => status).filter((status) => status !== null);
  }

  start(): void {
    this.#periodicTests.start();
  }

  /** Sets the test interval to the interval at which an idle member asks for a report. */
  setIdleInterval(idleIntervalMs: number): void {
    this.#periodicTests.everyMs = Math.max(INTERVAL_MS_MIN, idleIntervalMs);
  }

  /** Starts the tests if they are due. Call it when the thread is awake anyway (see `PeriodicTask`). */
  startTestsIfDue(): void {
    this.#periodicTests.runIfDue();
  }

  /**
   * Records that PostgreSQL has started or exited, and makes the next tests thorough. A server may have
   * exited for lack of disk space, and while no server runs, its directories may be created or removed.
   */
  recordServerChange(isRunning: boolean): void {
    this.#hasServer = isRunning;
    for (const probe of this.#probes) probe.requestThoroughTest();
  }

  /** Stops the tests and removes their files. It waits at most `deadlineMs` for a disk that hangs. */
  async stop(deadlineMs: number): Promise<void> {
    this.#periodicTests.stop();
    const idle = Promise.all(this.#probes.map((probe) => probe.awaitRunningTest()));
    const removed = idle.then(() =>
      Promise.all(this.#targets.map(({ directory }) => rm(join(directory, PROBE_FILE), { force: true }))),
    );
    await Promise.race([removed, this.#clock.sleep(deadlineMs)]);
  }

  #startTests(): void {
    for (const probe of this.#probes) {
      if (!this.#hasServer) probe.requestThoroughTest();
      probe.startTest();
    }
  }
}

/**
 * Lists the directories to test. `pg_wal` is tested separately only if it is on another disk, or is a
 * symbolic link.
 */
function probeTargetsOf({ dataDirectory, stateDirectory }: StatePaths): readonly ProbedDirectory[] {
  const walDirectory = join(dataDirectory, "pg_wal");
  const hasMarkerFile = (): Promise<boolean> => exists(join(dataDirectory, DATA_MARKER_FILE));
  const isWalSeparate = async (): Promise<boolean> =>
    (await hasMarkerFile()) &&
    ((await lstat(walDirectory)).isSymbolicLink() || (await isOtherDisk(walDirectory)));
  return [
    { place: "data", directory: dataDirectory, shouldTest: hasMarkerFile },
    { place: "wal", directory: walDirectory, shouldTest: isWalSeparate },
    { place: "state", directory: stateDirectory, shouldTest: () => exists(stateDirectory) },
  ];
}

async function isOtherDisk(directory: string): Promise<boolean> {
  const [inner, outer] = await Promise.all([stat(directory), stat(dirname(directory))]);
  return inner.dev !== outer.dev;
}
