/**
 * Debian hosts with a systemd of their own, in containers on one network: what runs on them is installed, started, upgraded and rebooted as
 * on any host. They see neither this machine's processes nor its files, and cannot change its kernel's settings.
 *
 * Only in an enclosure (`enclosure.ts`), which takes with it whatever a killed run leaves.
 */
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmdirSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { WAIT_MS_MAX } from "../limits.ts";
import { isEnclosed } from "../runner/enclosure.ts";
import { ROOT } from "../source-tree.ts";
import type { Run } from "../tested-binary.ts";
import { type DebianImage, type DebianRelease, debianBase, whyNoDebian } from "./debian-base.ts";

/** The manual's. It exists only in the enclosure, and all of 10.0.0.0/8 is on the one bridge. */
const NETWORK = "10.0.0";
/** Where the hosts reach servers of the test itself. */
export const MACHINE_ADDRESS = `${NETWORK}.254`;
const BRIDGE = "hosts";
/** Its own, because all containers of a machine would share one otherwise. */
const CGROUPS = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"].find((each) =>
  existsSync(join(each, "cgroup.controllers")),
);
const CGROUP_NAME = "guacamole-host-";
/** No test keeps a host for so long. */
const LEFT_BEHIND_MS = 6 * 3_600_000;
/** systemd-nspawn ends with it when the host is to boot again. */
const REBOOT = 133;
const POLL_MS = 100;
const ENVIRONMENT = {
  PATH: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
  HOME: "/root",
  LC_ALL: "C.UTF-8",
  DEBIAN_FRONTEND: "noninteractive",
};

/** Of conda-forge, where the machine has them. They look for time zones under the path that they were installed at. */
const FURTHER_POSTGRES = new Map(
  [16, 17, 18]
    .map((major) => [major, join(ROOT, `.tools/postgresql-${major}`)] as const)
    .filter(([, path]) => existsSync(path))
    .map(([major, path]) => [major, realpathSync(path)]),
);

export class DebianHost {
  readonly name: string;
  readonly address: string;
  /** Its files, seen from here: all but those in /run, /tmp, /proc, /sys and /dev. */
  readonly root: string;
  readonly #consoleLog: string;
  readonly #cgroup: string;
  readonly #options = [...FURTHER_POSTGRES.values()].map((path) => `--bind-ro=${path}`);
  /** The `nsenter` of each command that has not ended. */
  readonly #commands = new Set<Bun.Subprocess>();
  #machine: Bun.Subprocess | null = null;
  #boots = 0;

  constructor(directory: string, base: string, name: string, address: string) {
    this.name = name;
    this.address = address;
    const place = join(directory, this.name);
    this.root = join(place, "root");
    this.#consoleLog = join(place, "console.log");
    this.#cgroup = `${CGROUP_NAME}${directory.slice(-6)}-${this.name}`;
    const [changes, work] = [join(place, "changes"), join(place, "work")];
    for (const each of [this.root, changes, work]) mkdirSync(each, { recursive: true });
    const layers = `lowerdir=${base},upperdir=${changes},workdir=${work}`;
    run(["mount", "-n", "-t", "overlay", "-o", layers, "overlay", this.root]);
    this.write("/etc/hostname", `${this.name}\n`);
    this.write(
      "/etc/systemd/network/10-host.network",
      `[Match]\nName=eth0\n[Network]\nAddress=${this.address}/8\n`,
    );
  }

  /** The end of its eth0 that is here. Each boot has another: the kernel takes its time to remove the one before. */
  get #cable(): string {
    return `${this.name.slice(0, 11)}-${this.#boots}`;
  }

  /** Its first process, seen from here. */
  get #init(): number | null {
    const pid = this.#machine?.exitCode === null ? this.#machine.pid : null;
    if (pid === null) return null;
    const children = readIfThere(`/proc/${pid}/task/${pid}/children`).split(" ").filter(Boolean).map(Number);
    return children.find((child) => readIfThere(`/proc/${child}/comm`).trim() === "systemd") ?? null;
  }

  /** Where a file of the running host is that no disk has, such as a socket in /run. */
  live(path: string): string {
    return `/proc/${this.#init}/root${path}`;
  }

  /** The command for psql as the superuser. Debian's wrapper and `runuser` would take six times as long as psql itself. */
  get psql(): readonly string[] {
    const [own] = new Bun.Glob("usr/lib/postgresql/*/bin/psql").scanSync(this.root);
    const asPostgres = ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"];
    return [...asPostgres, own === undefined ? "psql" : `/${own}`, "-h", "/run/postgresql", "-XAtq"];
  }

  write(path: string, text: string, mode = 0o644): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    writeFileSync(join(this.root, path), text, { mode });
  }

  /** @returns where it is on the host. */
  receive(file: string): string {
    const path = `/root/${file.slice(file.lastIndexOf("/") + 1)}`;
    copyFileSync(file, join(this.root, path));
    return path;
  }

  /** From its next boot on, it has this directory of the machine at `path`. */
  mount(directory: string, path: string): void {
    this.#options.push(`--bind=${directory}:${path}`);
  }

  /** From its next boot on, Docker can run there. Its daemon, socket, firewall rules and containers stay inside the host. */
  prepareForDocker(): void {
    // Docker's overlays cannot lie on the overlay that is the host's disk.
    const storage = join(dirname(this.root), "docker");
    mkdirSync(storage);
    this.mount(storage, "/var/lib/docker");
    // runc gives each container a keyring, and a filter for devices.
    this.#options.push("--system-call-filter=add_key keyctl bpf");
  }

  /** Packages that `debian-base.ts` has downloaded, and files that it has received. They start their services, as on any Debian. */
  async install(...packages: readonly string[]): Promise<void> {
    await this.succeed("apt-get", "install", "--yes", "--no-install-recommends", ...packages);
  }

  /** As if the package of a major that Debian lacks were installed. */
  async installPostgres(major: number): Promise<void> {
    const found = FURTHER_POSTGRES.get(major);
    if (found === undefined) throw new Error(`there is no PostgreSQL ${major} in .tools: install micromamba`);
    const path = `/usr/lib/postgresql/${major}`;
    appendFileSync(join(this.root, "etc/fstab"), `${found.replaceAll(" ", "\\040")} ${path} none bind 0 0\n`);
    await this.succeed("mount", "--mkdir", "--bind", found, path);
  }

  /** Resolves once systemd has started everything. */
  async boot(): Promise<void> {
    this.#boots += 1;
    const console = openSync(this.#consoleLog, "a");
    this.#machine = Bun.spawn(
      [
        ...[...inCgroup(this.#cgroup), ...container(this.root, this.name), ...this.#options],
        ...[`--network-veth-extra=${this.#cable}:eth0`, "--boot", "--console=pipe"],
      ],
      { env: { ...process.env, ...FOR_NSPAWN }, stdin: "ignore", stdout: console, stderr: console },
    );
    await this.#until("has booted", async () => {
      if (this.#machine?.exitCode !== null)
        throw new Error(`${this.name} does not boot: ${this.consoleText}`);
      if (this.#init === null) return false;
      run(["ip", "link", "set", this.#cable, "master", BRIDGE, "up"]);
      const { stdout } = await this.run("systemctl", "is-system-running", "--wait");
      return ["running", "degraded"].includes(stdout.trim());
    });
  }

  /** As its administrator does it. Resolves once it has gone down, and booted again. */
  async reboot(): Promise<void> {
    await this.#goDown("reboot", REBOOT);
    await this.boot();
  }

  /** As its administrator does it. Resolves once it is off. */
  async powerOff(): Promise<void> {
    await this.#goDown("poweroff", 0);
  }

  get isRunning(): boolean {
    return this.#init !== null;
  }

  /** Starts a command on the host as root. */
  spawn<Input extends "ignore" | "pipe">(
    command: readonly string[],
    stdin: Input,
  ): Bun.Subprocess<Input, "pipe", "pipe"> {
    const init = this.#init;
    if (init === null) throw new Error(`${this.name} does not run`);
    const entry = [
      "nsenter",
      `--target=${init}`,
      "--mount",
      "--uts",
      "--ipc",
      "--net",
      "--pid",
      "--cgroup",
      "--",
    ];
    const child = Bun.spawn([...entry, ...command], {
      env: ENVIRONMENT,
      stdin,
      stdout: "pipe",
      stderr: "pipe",
    });
    this.#commands.add(child);
    void child.exited.then(() => this.#commands.delete(child));
    return child;
  }

  /** Runs a command on the host as root. */
  async run(...command: readonly string[]): Promise<Run> {
    if (!this.isRunning) return { exitCode: -1, stdout: "", stderr: `${this.name} does not run` };
    const child = this.spawn(command, "ignore");
    const [stdout, stderr] = await Promise.all([child.stdout.text(), child.stderr.text()]);
    return { exitCode: await child.exited, stdout, stderr };
  }

  /** @returns what it prints. @throws {Error} if it fails. */
  async succeed(...command: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.run(...command);
    if (exitCode !== 0)
      throw new Error(`${this.name}: ${command.join(" ")} ended with ${exitCode}: ${stdout}${stderr}`);
    return stdout;
  }

  get consoleText(): string {
    return readIfThere(this.#consoleLog).slice(-4000);
  }

  /** As if its cable to the current were drawn. */
  async cutPower(): Promise<void> {
    const init = this.#init;
    if (init !== null) process.kill(init, "SIGKILL");
    await this.#machine?.exited;
    this.#machine = null;
  }

  async remove(): Promise<void> {
    await this.cutPower();
    run(["umount", "-n", this.root]);
    removeCgroup(this.#cgroup);
  }

  async #goDown(how: string, expected: number): Promise<void> {
    const machine = this.#machine;
    if (machine === null) throw new Error(`${this.name} does not run`);
    appendFileSync(this.#consoleLog, `systemctl ${how}\n`);
    // Its answer may be lost: it ends with the host.
    const asked = this.run("systemctl", how);
    await this.#until("has gone down", async () => {
      // systemd stops all processes for a moment before it kills them. `nsenter` then stops itself, too, where systemd's SIGCONT cannot
      // reach it, and the kernel keeps the host until `nsenter` has reaped its command.
      for (const command of this.#commands) command.kill("SIGCONT");
      return machine.exitCode !== null || machine.signalCode !== null;
    });
    const code = await machine.exited;
    await asked;
    this.#machine = null;
    if (code !== expected) throw new Error(`${this.name} ended with ${code}: ${this.consoleText}`);
  }

  async #until(what: string, condition: () => Promise<boolean>): Promise<void> {
    for (let waitedMs = 0; waitedMs < WAIT_MS_MAX; waitedMs += POLL_MS) {
      if (await condition()) return;
      await Bun.sleep(POLL_MS);
    }
    throw new Error(`waited in vain until ${this.name} ${what}: ${this.consoleText}`);
  }
}

export class DebianHosts {
  readonly directory = mkdtempSync("/tmp/guacamole-hosts-");
  readonly #hosts: DebianHost[] = [];

  /** Why there can be none here, in a few words; null if there can. All hosts of a test file are then of this release. */
  static refusal(release: DebianRelease = 12): string | null {
    const missing = whyNoDebian();
    if (missing !== null) return missing;
    if (!isEnclosed()) return "not run by 'make test-some' or 'make test-long'";
    if (!existsSync(debianBase(release))) return `there is no ${debianBase(release)}`;
    if (CGROUPS === undefined) return "this machine has no cgroup2";
    try {
      prepareMachine(release);
      const name = `${CGROUP_NAME}trial-${crypto.randomUUID()}`;
      const command = [
        ...inCgroup(name),
        ...container(base("bare"), "trial"),
        "--volatile=overlay",
        "/bin/true",
      ];
      run(command, { ...process.env, ...FOR_NSPAWN });
      removeCgroup(name);
      return null;
    } catch (error) {
      return `no containers here: ${error instanceof Error ? error.message : String(error)}`;
    }
  }

  get hosts(): readonly DebianHost[] {
    return this.#hosts;
  }

  /** One that is still off. All know each other's names. */
  add(name: string, address: string, image: DebianImage): DebianHost {
    const added = new DebianHost(this.directory, base(image), name, address);
    this.#hosts.push(added);
    const names = this.hosts.map((host) => `${host.address} ${host.name}\n`).join("");
    for (const host of this.hosts) host.write("/etc/hosts", `127.0.0.1 localhost\n::1 localhost\n${names}`);
    return added;
  }

  /** m1 at 10.0.0.1, and so on. */
  addMember(number: number, image: DebianImage): DebianHost {
    return this.add(`m${number}`, `${NETWORK}.${number}`, image);
  }

  async remove(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.remove()));
  }
}

const FOR_NSPAWN = { SYSTEMD_NSPAWN_UNIFIED_HIERARCHY: "1" };

/** Its first argument is the name of the group, which the kernel removes for nobody. */
const inCgroup = (name: string): readonly string[] => [
  ...["sh", "-euc", `mkdir -p "$0"; echo 0 >"$0/cgroup.procs"; exec "$@"`],
  join(CGROUPS ?? "", name),
];

const container = (root: string, name: string): readonly string[] => [
  ...[
    "systemd-nspawn",
    "--quiet",
    "--register=no",
    "--keep-unit",
    `--directory=${root}`,
    `--machine=${name}`,
  ],
  ...["--link-journal=no", "--resolv-conf=off", "--timezone=off", "--private-network"],
];

/** A path without the commas and colons that options of mounts cannot have. */
const IMAGES = "/tmp/debian";
const base = (image: DebianImage): string => join(IMAGES, image);

/** Only in this enclosure. */
function prepareMachine(release: DebianRelease): void {
  // systemd-nspawn keeps notes in there.
  run(["mount", "-n", "-t", "tmpfs", "guacamole-tests", "/run/systemd"]);
  run(["mount", "-n", "--mkdir", "--bind", debianBase(release), IMAGES]);
  run(["ip", "link", "add", BRIDGE, "type", "bridge"]);
  run(["ip", "address", "add", `${MACHINE_ADDRESS}/8`, "dev", BRIDGE]);
  run(["ip", "link", "set", BRIDGE, "up"]);
  // Killed runs leave their groups behind. A younger group may belong to a run beside this one, even while it is empty.
  for (const name of readdirSync(CGROUPS ?? "").filter((each) => each.startsWith(CGROUP_NAME))) {
    const madeAtMs = statSync(join(CGROUPS ?? "", name), { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (Date.now() - madeAtMs > LEFT_BEHIND_MS) removeCgroup(name);
  }
}

/** With those inside it. One in use is somebody else's, and stays. */
function removeCgroup(name: string): void {
  const path = join(CGROUPS ?? "", name);
  try {
    for (const each of readdirSync(path, { withFileTypes: true }))
      if (each.isDirectory()) removeCgroup(join(name, each.name));
    rmdirSync(path);
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : null;
    if (code !== "EBUSY" && code !== "ENOENT" && code !== "ENOTEMPTY") throw error;
  }
}

function run(command: readonly string[], env = process.env): void {
  const done = Bun.spawnSync([...command], { env, stdin: "ignore", stdout: "ignore", stderr: "pipe" });
  if (!done.success)
    throw new Error(`${command.join(" ")} ended with ${done.exitCode}: ${done.stderr.toString().trim()}`);
}

function readIfThere(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : null;
    // A process ends while it is looked at.
    if (code === "ENOENT" || code === "ESRCH") return "";
    throw error;
  }
}
