/** Container images, built by `make image` and run by podman in a directory of its own. Only their bases and the source of packages are the tests'. */

import { existsSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { mountPointsUnder } from "../../../src/disk/mount-point.ts";
import { readProcess } from "../../../src/system/own-processes.ts";
import { isEnclosed } from "../runner/enclosure.ts";
import { ROOT } from "../source-tree.ts";
import { bareEnvironment } from "../tested-binary.ts";
import { PACKAGE_SOURCE, SOURCE_MOUNT, STOCK_IMAGES, whyNoStockImages } from "./stock-images.ts";

/** No runtime is needed for it. */
const BUILD = ["--isolation=chroot", "--network=host", "--layers"] as const;

/** What a user may give to `make image`. */
export interface ImageChoices {
  /** That of `POSTGRES_IMAGE`. Absent: 17, the smaller one. */
  readonly major?: 17 | 18;
  /** In place of the stock image. */
  readonly POSTGRES_IMAGE?: string;
  readonly SECOND_MAJOR?: string;
  readonly PACKAGES?: string;
  readonly MINIMAL?: string;
}

export interface Ended {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export class PodImages {
  readonly #directory: string;

  /** Why there can be none here; null: there can. */
  static refusal(): string | null {
    return whyNoStockImages() ?? (isEnclosed() ? null : "only in an enclosure");
  }

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Builds `NAME-sidecar` and `NAME-postgres` of this program, by `make image`. @throws {Error} with what that says. */
  build(name: string, program: string, { major = 17, ...choices }: ImageChoices = {}): void {
    if (basename(program) !== "guacamole") throw new Error("the image takes a program of this name");
    const variables = Object.entries({
      ...this.#makeVariables(major),
      IMAGE: name,
      IMAGE_CONTEXT: `'${dirname(program).replaceAll("'", "'\\''")}'`,
      ...choices,
    }).map(([key, value]) => `${key}=${value}`);
    const command = ["make", "--old-file=build", "image", ...variables];
    const run = Bun.spawnSync(command, { cwd: ROOT, env: this.#environment });
    if (!run.success) throw new Error(`make image: ${run.stderr.toString().slice(-4_000)}`);
  }

  /** Returns the arguments, quoted for a shell, with which `make release` builds here and on the stand-ins. */
  releaseArguments(major: 17 | 18): string {
    return Object.entries(this.#makeVariables(major))
      .map(([key, value]) => `'${key}=${value}'`)
      .join(" ");
  }

  #makeVariables(major: 17 | 18): Record<string, string> {
    return {
      BUILDER: ["env", `HOME=${this.#directory}`, `TMPDIR=${this.#directory}`, ...this.#command([])].join(
        " ",
      ),
      BUILDER_ARGS: [...BUILD, `--volume=${this.#directory}/apt:${SOURCE_MOUNT}:ro`].join(" "),
      BASE_IMAGE: "localhost/debian",
      POSTGRES_IMAGE: `localhost/postgres:${major}`,
    };
  }

  /** Builds an image of a user's own from the Containerfile in this directory. */
  buildOwn(name: string, context: string): void {
    this.podman("build", ...BUILD, "-t", name, context);
  }

  /** From now on there are `localhost/debian`, `localhost/postgres:17` and `localhost/postgres:18`. Nothing is copied. */
  makeBases(): void {
    if (!existsSync(STOCK_IMAGES)) throw new Error(`the runner could not make ${STOCK_IMAGES}, and said why`);
    symlinkSync(PACKAGE_SOURCE, join(this.#directory, "apt"));
    symlinkSync(join(STOCK_IMAGES, "storage"), join(this.#directory, "stock"));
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

  /** The same while this process goes on, and however it ends. */
  async ask(...args: readonly string[]): Promise<Ended> {
    const run = Bun.spawn(this.#command(args), { env: this.#environment, stderr: "pipe" });
    const [stdout, stderr] = await Promise.all([run.stdout.text(), run.stderr.text()]);
    return { exitCode: await run.exited, stdout, stderr };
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
    const stock = join(this.#directory, "stock");
    return [
      "podman",
      ...places,
      "--storage-driver=overlay",
      ...(existsSync(stock) ? [`--storage-opt=overlay.additionalimagestore=${stock}`] : []),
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
