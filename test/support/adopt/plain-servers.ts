/** Servers in the members' data directories that were set up by hand, before guacamole came. */
import { expect } from "bun:test";
import { appendFileSync, chownSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ExistingServerDocument } from "../../../src/api/adopt/existing-server-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import type { ClusterLife } from "../cluster-life.ts";
import { bareEnvironment } from "../tested-binary.ts";
import { wording } from "../wording/wording.ts";

const { uid, gid } = postgresUser();
/** PostgreSQL refuses root. */
const IDENTITY = process.getuid?.() === 0 ? { uid, gid } : null;

export class PlainServers {
  readonly #life: ClusterLife;

  constructor(life: ClusterLife) {
    this.#life = life;
  }

  /** For libpq, over TCP. */
  placeOf({ host, postgresPort }: LocalMember): string {
    return `host=${host.address} port=${postgresPort} user=postgres dbname=postgres`;
  }

  /** Adds lines to a file in its data directory. */
  write({ dataDirectory }: LocalMember, name: string, ...lines: readonly string[]): void {
    const file = join(dataDirectory, name);
    mkdirSync(dirname(file), { recursive: true });
    appendFileSync(file, `${lines.join("\n")}\n`);
    if (IDENTITY !== null) for (const path of [dirname(file), file]) chownSync(path, uid, gid);
  }

  initdb({ dataDirectory }: LocalMember): void {
    this.run("initdb", "-D", dataDirectory, "-U", "postgres", "--auth=trust", "-N");
  }

  /** @param options of pg_basebackup. */
  copy(from: LocalMember, { dataDirectory }: LocalMember, ...options: readonly string[]): void {
    this.run(
      "pg_basebackup",
      "-d",
      this.placeOf(from),
      "-D",
      dataDirectory,
      "-c",
      "fast",
      "-N",
      "-R",
      ...options,
    );
  }

  start({ dataDirectory, host, postgresPort }: LocalMember): void {
    const beside = dirname(dataDirectory);
    const options = `-h ${host.address} -p ${postgresPort} -k ${beside}`;
    this.run("pg_ctl", "-D", dataDirectory, "-w", "-l", join(beside, "plain.log"), "-o", options, "start");
  }

  stop({ dataDirectory }: LocalMember): void {
    this.run("pg_ctl", "-D", dataDirectory, "-w", "stop");
  }

  sql(member: LocalMember, ...statements: readonly string[]): string {
    const commands = statements.flatMap((statement) => ["-c", statement]);
    return this.run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", ...commands, this.placeOf(member));
  }

  /** The plan for `m1`, once the members have said what is on their hosts. */
  async plan(others: number, durability: "quorum" | "async" = "quorum"): Promise<ExistingServerDocument> {
    const look = async () => {
      const m1 = this.#life.cluster.member("m1");
      const shown = await this.#life.ask(
        m1,
        "adopt",
        "m1",
        "--durability",
        durability,
        "--dry-run",
        "--output",
        "json",
      );
      expect(shown).toMatchObject({ exitCode: 0 });
      return JSON.parse(shown.stdout) as ExistingServerDocument;
    };
    await this.#life.until(
      "the members have said what is there",
      async () =>
        (await look()).others.filter((fate) => fate.includes(wording("servers-its-standby-is-taken-over")))
          .length === others,
    );
    return look();
  }

  /** One of PostgreSQL's programs, as its system user. */
  run(program: string, ...args: readonly string[]): string {
    return this.#run([join(this.#life.binDirectory, program), ...args], {});
  }

  /** A command line, as that user types it on the host of a server. */
  shell(line: string, socketDirectory: string, port: number): string {
    const PATH = `${this.#life.binDirectory}:/usr/bin:/bin`;
    return this.#run(["/bin/sh", "-c", line], {
      PATH,
      PGHOST: socketDirectory,
      PGPORT: String(port),
      PGUSER: "postgres",
    });
  }

  #run(command: string[], more: Readonly<Record<string, string>>): string {
    const run = Bun.spawnSync(command, { ...IDENTITY, cwd: "/", env: { ...bareEnvironment(), ...more } });
    if (!run.success)
      throw new Error(`${command[0]} failed: ${run.stderr.toString()}${run.stdout.toString()}`);
    return run.stdout.toString().trim();
  }
}
