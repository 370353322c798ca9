/** Container images, built and run by podman in a directory of its own: both from a Debian that mmdebstrap made, since tests have no network. */

import { cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { mountPointsUnder } from "../../../src/disk/mount-point.ts";
import { readProcess } from "../../../src/outside/own-processes.ts";
import { pgBouncerDirectory, whyNoPgBouncer } from "../pooler/pgbouncer.ts";
import { isEnclosed } from "../runner/enclosure.ts";
import { ROOT } from "../source-tree.ts";
import { bareEnvironment } from "../tested-binary.ts";
import { DEBIAN_BASE, whyNoDebian } from "./debian-base.ts";

/** PostgreSQL's packages are in apt's cache. The user and the volume are as in the stock image. */
const POSTGRES = `FROM localhost/debian
RUN groupadd -o -g 999 postgres && useradd -o -u 999 -g 999 -d /var/lib/postgresql -m postgres \\
  && mkdir -p /etc/postgresql-common/createcluster.d \\
  && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.d/none.conf \\
  && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-download postgresql-15 \\
  && install -d -o postgres -g postgres /run/postgresql
COPY pgbouncer /opt/pgbouncer
RUN ln -s /opt/pgbouncer/pgbouncer /usr/sbin/pgbouncer
VOLUME /var/lib/postgresql
`;

/** No runtime is needed for it. */
const BUILD = ["build", "--isolation=chroot", "--network=host"] as const;

export class PodImages {
  readonly #directory: string;

  /** Why there can be none here; null: there can. */
  static refusal(): string | null {
    const isMissing = Bun.which("podman") === null;
    return (
      whyNoDebian() ??
      (isMissing ? "the package podman is not installed" : null) ??
      (isEnclosed() ? null : "only in an enclosure")
    );
  }

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Builds `NAME-sidecar` and `NAME-postgres` of this program, as `make image` does. */
  build(name: string, program: string): void {
    const context = dirname(program);
    if (basename(program) !== "guacamole") throw new Error("the image takes a program of this name");
    const file = join(ROOT, "Containerfile");
    const bases = ["BASE_IMAGE=localhost/debian", "POSTGRES_IMAGE=localhost/postgres"].map(
      (each) => `--build-arg=${each}`,
    );
    for (const target of ["sidecar", "postgres"])
      this.podman(...BUILD, "-f", file, "--target", target, ...bases, "-t", `${name}-${target}`, context);
  }

  makeBases(): void {
    const empty = join(this.#directory, "empty");
    mkdirSync(join(empty, "pgbouncer"), { recursive: true });
    if (whyNoPgBouncer() === null)
      cpSync(join(ROOT, pgBouncerDirectory()), join(empty, "pgbouncer"), { recursive: true });
    writeFileSync(join(empty, "Containerfile"), POSTGRES);
    const archive = join(this.#directory, "debian.tar");
    const packed = Bun.spawnSync([
      "tar",
      "--numeric-owner",
      "-cf",
      archive,
      "-C",
      join(DEBIAN_BASE, "bare"),
      ".",
    ]);
    if (!packed.success) throw new Error(`tar: ${packed.stderr}`);
    this.podman("import", archive, "localhost/debian");
    rmSync(archive);
    this.podman(...BUILD, "-t", "localhost/postgres", empty);
  }

  /** Where a named volume is, seen from here. */
  volume(name: string): string {
    return join(this.#directory, "storage/volumes", name, "_data");
  }

  /** Whether a process works with these images or their containers. */
  #isBusy(): boolean {
    const processes = readdirSync("/proc").filter((name) => /^\d+$/.test(name));
    return processes.some((pid) => readProcess(Number(pid), "cmdline")?.includes(this.#directory));
  }

  /** @throws {Error} with what podman says. */
  podman(...args: readonly string[]): string {
    const run = Bun.spawnSync(this.#command(args), { env: this.#environment });
    if (run.success) return run.stdout.toString().trim();
    throw new Error(`podman ${args.join(" ")}: ${run.stderr.toString().slice(-2_000)}`);
  }

  /** The same without waiting. All output goes to this file descriptor. @returns the exit code. */
  spawn(output: number, ...args: readonly string[]): Promise<number> {
    return Bun.spawn(this.#command(args), { env: this.#environment, stdout: output, stderr: output }).exited;
  }

  /** The same as the first words of a line for a shell. */
  get inShell(): string {
    return ["env", `HOME=${this.#directory}`, ...this.#command([])].map((word) => `'${word}'`).join(" ");
  }

  /** Ends all containers, and removes the directory. */
  async remove(): Promise<void> {
    this.podman("rm", "--all", "--force", "--time=0");
    // For each container that ended podman cleans up once more, on its own, and mounts its storage for that.
    while (this.#isBusy()) await Bun.sleep(100);
    // One in each hierarchy of the kernel's.
    const cgroups = ["/sys/fs/cgroup", "-depth", "-type", "d", "-path", `*${this.cgroup}*`];
    Bun.spawnSync(["find", ...cgroups, "-exec", "rmdir", "{}", ";"], { stderr: "ignore" });
    // podman leaves its storage mounted if it was at work when its containers went.
    for (const place of mountPointsUnder(this.#directory).toReversed())
      Bun.spawnSync(["umount", "--lazy", place]);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** The parent of the containers' own. */
  get cgroup(): string {
    return `/${basename(this.#directory)}`;
  }

  #command(args: readonly string[]): string[] {
    const places = [`--root=${this.#directory}/storage`, `--runroot=${this.#directory}/run`];
    return [
      "podman",
      ...places,
      "--runtime=runc",
      "--cgroup-manager=cgroupfs",
      "--events-backend=none",
      ...args,
    ];
  }

  get #environment(): Record<string, string | undefined> {
    return { ...bareEnvironment(), HOME: this.#directory, TMPDIR: this.#directory };
  }
}
