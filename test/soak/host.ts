/**
 * A host with default ports and paths: a network, processes and mounts of its own, and real file systems. A power cut loses
 * what was not synced. Only in an enclosure, which takes all of it away.
 */
import {
  appendFileSync,
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { defined } from "../../src/base/assert.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { checkPrimary, type Health } from "../faults/health-check.ts";
import { entriesOf, type Part, processesOf, signalPart, signalProcess } from "../faults/host-processes.ts";
import type { NamespaceHost } from "../support/hosts/network-namespaces.ts";
import { FreezableDisk } from "../support/hosts/small-disk.ts";
import { UNIT_PRIORITY } from "../support/hosts/unit-priority.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { IMAGE_MARK } from "../support/runner/enclosure.ts";
import type { Run } from "../support/tested-binary.ts";
import { untilTrue } from "../support/until.ts";
import { hasLargeSegments } from "./data-shape.ts";
import type { Shape } from "./shape.ts";

/** Where each disk is mounted. */
export const DISKS = {
  data: "/var/lib/postgresql",
  own: "/var/lib/guacamole",
  /** Only some hosts have it. It lies below the data's disk, so it is late with that one, and a copy of that one has the WAL. */
  wal: "/var/lib/postgresql/wal-disk",
} as const;
export type Disk = keyof typeof DISKS;
export const DATA_DIRECTORY = `${DISKS.data}/data`;
/** Every host has the same storage there. */
export const SHARED = "/var/lib/backups";

const SIZES: Readonly<Record<Disk, string>> = { data: "3G", own: "128M", wal: "1G" };
/** It holds the WAL of the data and of a copy that is set aside, and takes only the memory that is used. */
const SIZES_FOR_LARGE_SEGMENTS = { ...SIZES, data: "8G" };
const AS_POSTGRES = ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", "--"];
/** As in the systemd unit. */
const NOT_RESTARTED: readonly (number | null)[] = [65, 77];
const RESTART_MS = 1_000;
/** Thaws `$0` unless its input ends first: this process may itself come to wait for the disk. */
const THAW_GUARD = 'timeout 120 cat || fsfreeze --unfreeze "$0"';

/** The first process of a host. `$0`: its directory; `$1`: the shared storage. */
const INIT = `
mount -n -t overlay -o "lowerdir=/etc,upperdir=$0/etc,workdir=$0/etc-work" overlay /etc
mount -n --bind "$0/bin" /usr/local/bin
mount -n --bind "$0/var-lib" /var/lib
mount -n --bind "$1" ${SHARED}
mount -n -t tmpfs -o mode=1777 shm /dev/shm
mount -n -t tmpfs -o mode=755 run /run
install -d -o postgres -g postgres /run/postgresql /run/pgbackrest
echo up
while :; do sleep 3600 & wait $! || true; done
`;

export interface Site {
  readonly shape: Shape;
  readonly directory: string;
  readonly shared: string;
  readonly binDirectory: string;
  readonly newestBinDirectory: string;
}

export class Host {
  readonly name: string;
  readonly link: NamespaceHost;
  readonly directory: string;
  /** Rises when it loses power: a command that ran there meanwhile has no result. */
  cuts = 0;
  readonly #site: Site;
  readonly #mounted = new Set<Disk>();
  /** By process: how many troubles keep it stopped. */
  readonly #stops = new Map<number, number>();
  readonly #frozen = new Map<Disk, { holders: number; readonly thaw: () => void }>();
  #init: number | null = null;
  #service: object | null = null;
  #hasStorage = false;
  #hasWalDisk = false;

  constructor(name: string, link: NamespaceHost, site: Site) {
    this.name = name;
    this.link = link;
    this.#site = site;
    this.directory = join(site.directory, name);
    const places = [DISKS.data, DISKS.own, SHARED].map((path) => path.replace("/var/lib", "var-lib"));
    for (const each of ["etc/guacamole", "etc-work", "bin", ...places])
      mkdirSync(join(this.directory, each), { recursive: true });
    // As Debian leaves them: a disk that is late leaves a directory in which PostgreSQL's user can write.
    runHere("chown", "postgres:", ...places.map((each) => join(this.directory, each)));
    this.newDisk("data");
    this.newDisk("own");
  }

  get isOn(): boolean {
    return this.#init !== null;
  }

  /** A path of the running host, seen from here. */
  path(path: string): string {
    return `/proc/${this.#init}/root${path}`;
  }

  /** While the host is off. @param file in `/etc`. */
  configure(text: string, file = "guacamole/guacamole.toml"): void {
    writeFileSync(join(this.directory, "etc", file), text);
  }

  /** As a package manager does it: processes that run keep the file that they were started from. */
  install(binary: string): void {
    runHere("ln", "-f", binary, join(this.directory, "bin/guacamole"));
  }

  /** While the host is off. */
  newDisk(disk: Disk): void {
    const { uid, gid } = postgresUser();
    const image = this.#image(disk);
    if (disk !== "own") this.#hasWalDisk = disk === "wal";
    runHere("truncate", "--size=0", image);
    const sizes = hasLargeSegments(this.#site.shape) ? SIZES_FOR_LARGE_SEGMENTS : SIZES;
    runHere("truncate", `--size=${sizes[disk]}`, image);
    runHere("mkfs.ext4", "-qF", "-m0", `-Eroot_owner=${uid}:${gid},lazy_journal_init=1`, image);
  }

  async boot(late: readonly Disk[] = []): Promise<void> {
    const own = ["--mount", "--pid", "--ipc", "--fork", "--kill-child", "--mount-proc"];
    const { pid, stdout, stderr } = Bun.spawn(
      [...this.link.enter, "unshare", ...own, "sh", "-euc", INIT, this.directory, this.#site.shared],
      { stdin: "ignore", stdout: "pipe", stderr: "pipe" },
    );
    if ((await stdout.getReader().read()).done)
      throw new Error(`${this.name} does not boot: ${await stderr.text()}`);
    this.#init = Number(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"));
    this.#hasStorage = true;
    for (const disk of ["data", "own"] as const) if (!late.includes(disk)) this.mount(disk);
  }

  has(disk: Disk): boolean {
    return this.#mounted.has(disk);
  }

  mount(disk: Disk): void {
    if (this.#mounted.has(disk)) return;
    runHere(...this.#enter, "mount", "-n", "-o", "loop,discard", this.#image(disk), DISKS[disk]);
    this.#mounted.add(disk);
    if (disk === "data" && this.#hasWalDisk) this.mount("wal");
  }

  /** Moves `pg_wal` to a disk of its own, as the manual says. PostgreSQL must not run. New data has its WAL inside again. */
  async addWalDisk(): Promise<void> {
    await this.succeed("mkdir", DISKS.wal);
    this.newDisk("wal");
    this.mount("wal");
    const move = 'mv "$0/pg_wal" "$1/wal" && ln -s "$1/wal" "$0/pg_wal" && sync -f "$0" "$1"';
    await this.succeed("sh", "-c", move, DATA_DIRECTORY, DISKS.wal);
  }

  /** What a load balancer goes by. */
  async health(): Promise<Health> {
    return this.isOn ? checkPrimary(this.path(`${DISKS.own}/api.sock`)) : "silent";
  }

  /** Of a host that is on. A boot mounts it, too. */
  setStorage(isMounted: boolean): void {
    if (isMounted === this.#hasStorage) return;
    const command = isMounted ? ["mount", "-n", "--bind", this.#site.shared] : ["umount", "-n", "--lazy"];
    runHere(...this.#enter, ...command, SHARED);
    this.#hasStorage = isMounted;
  }

  /** What was written while the storage was not mounted. */
  belowStorage(): readonly string[] {
    const directory = join(this.directory, SHARED.replace("/var/lib", "var-lib"));
    return readdirSync(directory).map((name) => `${this.name}:${SHARED}/${name}`);
  }

  /** Until a power cut it is started again whenever it ends, as systemd does it. */
  startGuacamole(): void {
    if (this.#service !== null) return;
    const service = {};
    this.#service = service;
    const path = join(this.directory, "guacamole.log");
    const start = (): void => {
      if (this.#service !== service) return;
      const log = openSync(path, "a");
      Bun.spawn([...this.#enter, ...UNIT_PRIORITY, ...AS_POSTGRES, "guacamole", "run"], {
        env: this.#environment,
        stdio: ["ignore", log, log],
        onExit: (_, code) => {
          if (this.#service !== service) return;
          appendFileSync(path, `guacamole ended with ${code ?? "a signal"}\n`);
          if (NOT_RESTARTED.includes(code)) this.#service = null;
          else setTimeout(start, RESTART_MS);
        },
      });
      closeSync(log);
    };
    start();
  }

  /** @returns how many processes got it. */
  signal(part: Part, signal: NodeJS.Signals): number {
    return signalPart(this.link, part, signal);
  }

  /** These processes stand still. @returns the end of that, after which those go on that nobody else has stopped. */
  stop(pids: readonly number[]): () => void {
    for (const pid of pids) {
      this.#stops.set(pid, (this.#stops.get(pid) ?? 0) + 1);
      signalProcess(pid, "SIGSTOP");
    }
    return () => {
      // Children first: a parent that goes on finds none of them stopped.
      for (const pid of pids.toReversed()) {
        const left = (this.#stops.get(pid) ?? 1) - 1;
        if (left > 0) this.#stops.set(pid, left);
        else if (this.#stops.delete(pid)) signalProcess(pid, "SIGCONT");
      }
      // `nsenter` stops when its child does, and lets the child go on when it goes on itself.
      for (const { pid, child } of entriesOf(this.link))
        if (!this.#stops.has(child)) signalProcess(pid, "SIGCONT");
    };
  }

  /** As `stop`, for all its processes. */
  freeze(): () => void {
    // Those that lead into the host stop by themselves when their child does, and would do so once more afterwards.
    const outside = readlinkSync("/proc/self/ns/pid");
    const isInside = (pid: number): boolean => {
      try {
        return readlinkSync(`/proc/${pid}/ns/pid`) !== outside;
      } catch (error) {
        const code = error instanceof Error && "code" in error ? error.code : null;
        if (code !== "ENOENT" && code !== "ESRCH") throw error;
        return false;
      }
    };
    return this.stop(processesOf(this.link, "everything").filter(isInside));
  }

  /** Whoever writes there waits, as during a snapshot. @returns the end of that; a power cut ends it, too. */
  freezeDisk(disk: Disk): () => void {
    if (!this.#mounted.has(disk)) return () => {};
    const frozen = this.#frozen.get(disk) ?? { holders: 0, thaw: freezeFileSystem(this.path(DISKS[disk])) };
    this.#frozen.set(disk, frozen);
    frozen.holders += 1;
    return () => {
      frozen.holders -= 1;
      if (frozen.holders === 0 && this.#frozen.get(disk) === frozen) this.#thaw(disk);
    };
  }

  #thaw(disk: Disk): void {
    const frozen = this.#frozen.get(disk);
    this.#frozen.delete(disk);
    frozen?.thaw();
  }

  /** The part before the first `await` is the cut; the rest waits until the disks can be mounted again. */
  async cutPower(): Promise<void> {
    if (this.#init === null) return;
    this.cuts += 1;
    this.#service = null;
    this.freeze();
    // The WAL disk comes first: no path leads to it once the data's disk is dead.
    for (const disk of [...this.#mounted].toReversed()) {
      this.#thaw(disk);
      FreezableDisk.die(this.path(DISKS[disk]));
    }
    this.#stops.clear();
    this.#mounted.clear();
    process.kill(this.#init, "SIGKILL");
    this.#init = null;
    await untilTrue(`nothing runs on ${this.name}`, () => this.signal("everything", "SIGKILL") === 0);
    for (const disk of ["data", "own", "wal"] as const)
      await untilTrue(
        `a disk of ${this.name} is free`,
        () => runHere("losetup", "-j", this.#image(disk)) === "",
      );
  }

  /** As PostgreSQL's user. One that does not end is killed. */
  async run(command: readonly string[], input = "", limitMs = WAIT_MS_MAX): Promise<Run> {
    if (this.#init === null) return { exitCode: -1, stdout: "", stderr: `${this.name} is off` };
    const limit = ["timeout", "--signal=KILL", String(limitMs / 1000)];
    const child = Bun.spawn([...this.#enter, ...AS_POSTGRES, ...limit, ...command], {
      env: this.#environment,
      stdio: [Buffer.from(input), "pipe", "pipe"],
    });
    const [stdout, stderr] = await Promise.all([child.stdout.text(), child.stderr.text()]);
    return { exitCode: await child.exited, stdout, stderr };
  }

  /** @throws {Error} if it fails. */
  async succeed(...command: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.run(command);
    if (exitCode !== 0)
      throw new Error(`${this.name}: ${command.join(" ")}: ${exitCode}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Each statement by itself, as the superuser. */
  psql(statements: readonly string[], database = "ledger", limitMs = 30_000): Promise<Run> {
    const options = ["-XAtq", "-vON_ERROR_STOP=1", "-h/run/postgresql", "-d", database];
    return this.run(["psql", ...options, ...statements.flatMap((each) => ["-c", each])], "", limitMs);
  }

  /** Null: PostgreSQL does not answer it. */
  async ask(query: string, database = "ledger"): Promise<string | null> {
    const { exitCode, stdout } = await this.psql([query], database, 10_000);
    return exitCode === 0 ? stdout.trim() : null;
  }

  get #enter(): readonly string[] {
    const init = defined(this.#init, `${this.name} is on`);
    return ["nsenter", `--target=${init}`, "--mount", "--net", "--ipc", "--pid", "--"];
  }

  get #environment(): Record<string, string> {
    const { binDirectory, newestBinDirectory } = this.#site;
    const PATH = `/usr/local/bin:${binDirectory}:${newestBinDirectory}:/usr/sbin:/usr/bin:/sbin:/bin`;
    return { PATH, HOME: DISKS.data, LC_ALL: "C.UTF-8" };
  }

  #image(disk: Disk): string {
    return join(this.directory, `${disk}-${IMAGE_MARK}.image`);
  }
}

/** @returns what thaws it. The end of this process does so, too, and the enclosure's janitor after a kill. */
function freezeFileSystem(path: string): () => void {
  runHere("fsfreeze", "--freeze", path);
  const guard = Bun.spawn(["sh", "-c", THAW_GUARD, path], { stdio: ["pipe", "ignore", "inherit"] });
  const thaw = (): void => {
    process.off("exit", thaw);
    runHere("fsfreeze", "--unfreeze", path);
    void guard.stdin.end();
  };
  process.on("exit", thaw);
  return thaw;
}

/** On the machine itself, to its end. @throws {Error} if it fails. */
export function runHere(...command: readonly string[]): string {
  const done = Bun.spawnSync([...command], { stdin: "ignore" });
  if (!done.success) throw new Error(`${command.join(" ")}: ${done.stderr.toString().trim()}`);
  return done.stdout.toString();
}
