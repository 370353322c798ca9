/** Container images, built and run by podman in a directory of its own: both from a Debian that mmdebstrap made, since tests have no network. */
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { readProcess } from "../../../src/postgres/own-processes.ts";
import { isEnclosed } from "../runner/enclosure.ts";
import { ROOT } from "../source-tree.ts";
import { bareEnvironment } from "../tested-binary.ts";
import { DEBIAN_BASE, whyNoDebian } from "./debian-base.ts";

/** PostgreSQL's packages are in apt's cache. The user is as in the stock image. */
const POSTGRES = `FROM localhost/debian
RUN groupadd -o -g 999 postgres && useradd -o -u 999 -g 999 -d /var/lib/postgresql -m postgres \\
  && mkdir -p /etc/postgresql-common/createcluster.d \\
  && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.d/none.conf \\
  && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-download postgresql-15 \\
  && install -d -o postgres -g postgres /run/postgresql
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
    for (const [target, base] of [
      ["sidecar", "BASE_IMAGE=localhost/debian"],
      ["postgres", "POSTGRES_IMAGE=localhost/postgres"],
    ] as const)
      this.podman(
        ...BUILD,
        "-f",
        file,
        "--target",
        target,
        "--build-arg",
        base,
        "-t",
        `${name}-${target}`,
        context,
      );
  }

  makeBases(): void {
    const empty = join(this.#directory, "empty");
    mkdirSync(empty, { recursive: true });
    writeFileSync(join(empty, "Containerfile"), POSTGRES);
    this.podman("import", DEBIAN_BASE, "localhost/debian");
    this.podman(...BUILD, "-t", "localhost/postgres", empty);
  }

  /** Where a named volume is, seen from here. */
  volume(name: string): string {
    return join(this.#directory, "storage/volumes", name, "_data");
  }

  /** Whether a process works with these images or their containers. */
  isBusy(): boolean {
    const processes = readdirSync("/proc").filter((name) => /^\d+$/.test(name));
    return processes.some((pid) => readProcess(Number(pid), "cmdline")?.includes(this.#directory));
  }

  /** @throws {Error} with what podman says. */
  podman(...args: readonly string[]): string {
    const places = [`--root=${this.#directory}/storage`, `--runroot=${this.#directory}/run`];
    const run = Bun.spawnSync(
      ["podman", ...places, "--runtime=runc", "--cgroup-manager=cgroupfs", "--events-backend=none", ...args],
      { env: { ...bareEnvironment(), HOME: this.#directory, TMPDIR: this.#directory } },
    );
    if (run.success) return run.stdout.toString().trim();
    throw new Error(`podman ${args.join(" ")}: ${run.stderr.toString().slice(-2_000)}`);
  }
}
