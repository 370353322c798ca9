/** The floor of a major upgrade: one server without standbys is stopped, upgraded by `pg_upgrade --link`, and started, under the same writer. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { createLedgerDatabase } from "../../../src/postgres/ledger-writer.ts";
import { pgUpgradeJobs } from "../../../src/postgres/major-upgrade/pg-upgrade.ts";
import { ClusterStory, LOGIN } from "../../support/cluster-story.ts";
import { NEWEST, type UpgradedLife } from "../../support/major-upgrade/upgraded-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

/** They bear on a stop and a start, so the copy gets the cluster's values. */
const SETTINGS = `SELECT format('%s = %L', name, current_setting(name)) FROM pg_settings
  WHERE name IN ('shared_buffers', 'max_connections', 'max_wal_size', 'min_wal_size', 'wal_level', 'wal_log_hints', 'fsync')`;
const INITDB_OPTIONS = `SELECT '--wal-segsize=' || setting::int / 1048576 FROM pg_settings WHERE name = 'wal_segment_size'
  UNION ALL SELECT CASE current_setting('data_checksums') WHEN 'on' THEN '--data-checksums' ELSE '--no-data-checksums' END`;

interface Side {
  readonly bin: string;
  readonly data: string;
}

export class BareUpgrade extends ClusterStory {
  readonly #directory: string;
  readonly #old: Side;
  readonly #made: Side;
  readonly #port = nextPort();
  readonly #user = postgresUser();
  #server: Bun.Subprocess | null = null;

  /** Its files are beside the cluster's, and are removed with them. */
  constructor(life: UpgradedLife) {
    super();
    this.#directory = life.makeDirectory("bare");
    this.#old = { bin: life.binDirectory, data: join(this.#directory, "old") };
    this.#made = { bin: NEWEST.binDirectory, data: join(this.#directory, "new") };
  }

  /** Copies the primary's data, and runs `initdb`. */
  async prepare(life: UpgradedLife): Promise<void> {
    const primary = await life.primary();
    const [old, made] = [this.#old, this.#made];
    const source = ["-h", primary.socketDirectory, "-p", `${primary.postgresPort}`, "-U", "postgres"];
    await this.#run(old, "pg_basebackup", ...source, "-D", old.data, "--checkpoint=fast", "--no-manifest");
    const like = (await life.sql(primary, INITDB_OPTIONS)).split("\n");
    await this.#run(made, "initdb", "-D", made.data, "-U", "postgres", "-E", "UTF8", "--locale=C", ...like);
    const settings = [
      await life.sql(primary, SETTINGS),
      `listen_addresses = '127.0.0.1'\nport = ${this.#port}\nunix_socket_directories = '${this.#directory}'\n`,
    ];
    for (const { data } of [old, made]) {
      writeFileSync(join(data, "postgresql.conf"), settings.join("\n"));
      writeFileSync(join(data, "pg_hba.conf"), "local all all trust\nhost all all all scram-sha-256\n");
    }
  }

  /** From now on the old server is written to. */
  async startWriting(): Promise<void> {
    this.#start(this.#old);
    await this.until("the copy accepts connections", async () => {
      if (this.#server?.exitCode !== null) throw new Error(`the copy does not start: ${this.#log}`);
      return (await this.#spawn(this.#old, ["pg_isready", ...this.#place]).exited) === 0;
    });
    await createLedgerDatabase({ ...LOGIN, socketDirectory: this.#directory, port: this.#port });
    await this.writeTo([{ name: "bare", host: "127.0.0.1", port: this.#port }]);
  }

  /** With a checkpoint before the stop, as guacamole makes one. */
  async upgrade(): Promise<void> {
    const [old, made] = [this.#old, this.#made];
    await this.#run(old, "psql", ...this.#place, "-Xc", "CHECKPOINT");
    await this.#stop("SIGINT");
    const sides = ["-b", old.bin, "-B", made.bin, "-d", old.data, "-D", made.data];
    await this.#run(made, "pg_upgrade", "--link", `--jobs=${pgUpgradeJobs()}`, "-U", "postgres", ...sides);
    this.#start(made);
  }

  async seenByAny(): Promise<null> {
    return null;
  }

  protected async printLogs(): Promise<void> {
    process.stdout.write(this.#log);
  }

  protected removeCluster(): Promise<void> {
    return this.#stop("SIGQUIT");
  }

  get #place(): readonly string[] {
    return ["-h", this.#directory, "-p", `${this.#port}`, "-U", "postgres"];
  }

  get #log(): string {
    return readFileSync(join(this.#directory, "log"), "utf8");
  }

  /** Without `pg_ctl`, which would add the time between two of its looks. */
  #start(side: Side): void {
    this.#server = this.#spawn(side, ["postgres", "-D", side.data]);
  }

  async #stop(signal: NodeJS.Signals): Promise<void> {
    this.#server?.kill(signal);
    await this.#server?.exited;
  }

  async #run(side: Side, ...command: readonly string[]): Promise<void> {
    if ((await this.#spawn(side, command).exited) !== 0)
      throw new Error(`${command.join(" ")}: ${this.#log}`);
  }

  #spawn({ bin }: Side, [program = "", ...rest]: readonly string[]): Bun.Subprocess {
    const { uid, gid } = this.#user;
    return Bun.spawn(["sh", "-c", 'exec "$@" >>log 2>&1', "sh", join(bin, program), ...rest], {
      ...(process.getuid?.() === 0 ? { uid, gid } : {}),
      cwd: this.#directory,
      env: bareEnvironment(),
    });
  }
}
