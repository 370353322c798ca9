/** Patroni on the two servers of a source, with one etcd, all on loopback. */
import { openSync } from "node:fs";
import { dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { freePort } from "../ports-in-turn.ts";
import { postgresMajors } from "../postgres/postgres-majors.ts";
import { bareEnvironment } from "../tested-binary.ts";
import { FollowingLife } from "./following-life.ts";
import { PATRONI_DIRECTORY, PYTHON } from "./patroni-programs.ts";

const { uid, gid } = postgresUser();
/** PostgreSQL refuses root. */
const IDENTITY = process.getuid?.() === 0 ? { uid, gid } : null;
const PYTHONPATH = join(PATRONI_DIRECTORY, "usr/lib/python3/dist-packages");

/** The permanent slot, which Patroni keeps on whichever server is primary. */
export const PATRONIS_SLOT = "second_site";

export class PatroniSource extends FollowingLife {
  readonly #etcdPort = freePort();
  readonly #running = new Map<string, Bun.Subprocess>();

  /** On the oldest major: Debian's Patroni may not know the newest. */
  constructor() {
    super(postgresMajors()[0]);
  }

  async bringUpSource(): Promise<void> {
    const [clients, peers] = [this.#etcdPort, freePort()].map((port) => `http://127.0.0.1:${port}`);
    this.#spawn("etcd", this.one, [
      join(PATRONI_DIRECTORY, "usr/bin/etcd"),
      `--data-dir=${join(dirname(this.one.dataDirectory), "etcd")}`,
      ...[`--listen-client-urls=${clients}`, `--advertise-client-urls=${clients}`],
      ...[`--listen-peer-urls=${peers}`, `--initial-advertise-peer-urls=${peers}`],
      `--initial-cluster=default=${peers}`,
    ]);
    await this.startPatroni(this.one, "/primary");
    await this.startPatroni(this.two, "/replica");
  }

  /** @param path of its API, which answers 200 once it is there. */
  async startPatroni(server: LocalMember, path: string): Promise<void> {
    this.#spawn(server.name, server, [PYTHON, join(PATRONI_DIRECTORY, "usr/bin/patroni")], {
      PYTHONPATH,
      // JSON is YAML, too.
      PATRONI_CONFIGURATION: JSON.stringify(this.#configuration(server)),
    });
    await this.untilAnswers(server, path);
  }

  /** It shuts its PostgreSQL down cleanly. */
  async stopPatroni({ name }: LocalMember): Promise<void> {
    const child = this.#running.get(name);
    child?.kill("SIGTERM");
    await child?.exited;
  }

  async untilAnswers({ name, apiPort }: LocalMember, path: string): Promise<void> {
    await this.until(`Patroni on ${name} answers ${path}`, () =>
      fetch(`http://127.0.0.1:${apiPort}${path}`, { keepalive: false }).then(
        ({ ok }) => ok,
        // It does not listen yet.
        () => false,
      ),
    );
  }

  /** Patroni refuses until it has seen the candidate keep up. */
  async switchOver(from: LocalMember, to: LocalMember): Promise<void> {
    const body = JSON.stringify({ leader: from.name, candidate: to.name });
    await this.until("Patroni takes the switchover", async () => {
      const answer = await fetch(`http://127.0.0.1:${from.apiPort}/switchover`, { method: "POST", body });
      return answer.ok;
    });
    await this.untilAnswers(to, "/primary");
    await this.untilAnswers(from, "/replica");
  }

  protected override async removeCluster(): Promise<void> {
    for (const child of this.#running.values()) child.kill("SIGKILL");
    await Promise.all([...this.#running.values()].map(({ exited }) => exited));
    await super.removeCluster();
  }

  #spawn(
    name: string,
    { dataDirectory }: LocalMember,
    command: string[],
    more: Record<string, string> = {},
  ): void {
    const output = openSync(join(dirname(dataDirectory), "plain.log"), "a");
    const env = { ...bareEnvironment(), ...more };
    this.#running.set(
      name,
      Bun.spawn(command, { ...IDENTITY, cwd: "/", env, stdout: output, stderr: output }),
    );
  }

  #configuration({ name, apiPort, postgresPort, dataDirectory }: LocalMember): object {
    const beside = dirname(dataDirectory);
    const place = (port: number) => ({ listen: `127.0.0.1:${port}`, connect_address: `127.0.0.1:${port}` });
    const parameters = {
      max_connections: 150,
      max_wal_senders: 12,
      archive_mode: "on",
      archive_command: "true",
    };
    return {
      scope: "orders",
      // The same as those of the members that follow.
      name,
      restapi: place(apiPort),
      etcd3: { host: `127.0.0.1:${this.#etcdPort}` },
      bootstrap: {
        dcs: {
          loop_wait: 1,
          slots: { [PATRONIS_SLOT]: { type: "physical" } },
          postgresql: { use_pg_rewind: true, parameters },
        },
        initdb: ["data-checksums", "no-sync", { encoding: "UTF8" }, { locale: "C" }],
      },
      postgresql: {
        ...place(postgresPort),
        data_dir: dataDirectory,
        bin_dir: this.source.binDirectory,
        pgpass: join(beside, "pgpass"),
        authentication: {
          superuser: { username: "postgres" },
          replication: { username: "replicator", password: "known-to-patroni" },
        },
        parameters: { unix_socket_directories: beside },
        pg_hba: [
          "local all all trust",
          "host all,replication postgres all trust",
          "host all,replication all all scram-sha-256",
        ],
      },
    };
  }
}
