/** Sees what happens to the servers in one round: by PostgreSQL's word, their files and their processes, never by guacamole's. */
import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import type postgres from "postgres";
import { within } from "../../src/base/within.ts";
import { isAlive } from "../../src/demo/local-cluster.ts";
import { processesOf } from "../faults/host-processes.ts";
import { connect } from "../faults/recorder.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { DATA_DIRECTORY, type Host, SHARED } from "./host.ts";
import type { Evidence, Suffered } from "./judges/harm.ts";
import type { World } from "./world.ts";
import { LOGIN } from "./writers.ts";

const LOOK_MS = 250;
const ANSWER_MS_MAX = 10_000;
const MARKS = `select pg_postmaster_start_time(), (select pid from pg_stat_wal_receiver),
  md5(current_setting('primary_conninfo') || current_setting('primary_slot_name')),
  case when not pg_is_in_recovery() then ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end`;

/** Each changes with one harm. */
interface Marks {
  readonly started: string;
  readonly receiver: string;
  /** A standby connects anew when it is given another upstream or slot. */
  readonly upstream: string;
  /** Empty on a standby. */
  readonly timeline: string;
  /** When its directories were made. */
  readonly born: number;
  /** Of the last rewind or clone. */
  readonly label: string;
}

/** An idle session, as an application's pool keeps them. */
interface Bystander {
  readonly sql: postgres.Sql;
  readonly identity: string | null;
}

export class HarmWatch {
  readonly #world: World;
  readonly #sinceMs = Date.now();
  readonly #before = new Map<Host, Marks>();
  readonly #bystanders = new Map<Host, Bystander>();
  /** By their pids. */
  readonly #clones = new Map<string, Host | undefined>();
  readonly #timer = setInterval(() => this.#lookForClones(), LOOK_MS);

  private constructor(world: World) {
    this.#world = world;
  }

  /** Of a cluster that is whole. */
  static async begin(world: World): Promise<HarmWatch> {
    const watch = new HarmWatch(world);
    world.ended = [];
    await Promise.all(
      world.servers.map(async (host) => {
        watch.#before.set(host, await marksOf(world, host));
        const sql = connect({ name: host.name, host: host.link.address, port: 5432 }, LOGIN, 3);
        watch.#bystanders.set(host, { sql, identity: await identify(sql) });
      }),
    );
    return watch;
  }

  /** When it is whole again. */
  async seen(): Promise<Pick<Evidence, "reigns" | "servers" | "endedElsewhere">> {
    const world = this.#world;
    const after = new Map<Host, Marks>();
    await Promise.all(world.servers.map(async (host) => after.set(host, await marksOf(world, host))));
    const reignsIn = (marks: ReadonlyMap<Host, Marks>): readonly string[] =>
      [...marks].flatMap(([{ name }, { timeline }]) => (timeline === "" ? [] : [`${name} ${timeline}`]));
    const written = world.writers.entries
      .filter(({ sentMs }) => sentMs > this.#sinceMs)
      .map(({ host, timeline }) => `${host} ${timeline}`);
    const reigns = new Set([...reignsIn(this.#before), ...written, ...reignsIn(after)]);
    return {
      reigns: [...reigns].map((reign) => reign.replace(/ .*/, "")),
      servers: await Promise.all([...after].map(([host, marks]) => this.#sufferedBy(host, marks))),
      endedElsewhere: this.#endedOn(null),
    };
  }

  async end(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all([...this.#bystanders.values()].map(({ sql }) => sql.end({ timeout: 0 })));
  }

  async #sufferedBy(host: Host, now: Marks): Promise<Suffered> {
    const before = this.#before.get(host) ?? now;
    const bystander = this.#bystanders.get(host);
    const isEnded = bystander?.identity != null && (await identify(bystander.sql)) !== bystander.identity;
    const begun = [...this.#clones.values()].filter((each) => each === host).length;
    return {
      host: host.name,
      isDelayed: this.#world.delayed.has(host),
      endedSessions: [...(isEnded ? ["an idle session"] : []), ...this.#endedOn(host)],
      isRestarted: now.started !== before.started,
      isRewound: now.born === before.born && now.label !== before.label && now.label.includes("pg_rewind"),
      isStreamEnded:
        before.receiver !== "" && now.receiver !== before.receiver && now.upstream === before.upstream,
      clones: Math.max(begun, now.born === before.born ? 0 : 1),
    };
  }

  #endedOn(host: Host | null): readonly string[] {
    return [...new Set(this.#world.ended.filter((each) => each.host === host).map(({ what }) => what))];
  }

  /** A clone that is given up leaves no trace in the files. */
  #lookForClones(): void {
    for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name) && !this.#clones.has(name)))
      unlessGone(() => {
        const [, program, parent] = /\((.*)\) \S (\d+)/.exec(readFileSync(`/proc/${pid}/stat`, "utf8")) ?? [];
        // Its child streams the WAL.
        if (program !== "pg_basebackup" || readFileSync(`/proc/${parent}/comm`, "utf8").trim() === program)
          return;
        const line = readFileSync(`/proc/${pid}/cmdline`, "utf8");
        if (!line.includes("--pgdata") || line.includes(SHARED)) return;
        const network = readlinkSync(`/proc/${pid}/ns/net`);
        const isThere = ({ link }: Host): boolean =>
          network === `net:[${statSync(`/run/netns/${link.name}`).ino}]`;
        const host = this.#world.hosts.find(isThere);
        // While its PostgreSQL still runs, a member only tries whether a copy can begin.
        const isTrial = host !== undefined && processesOf(host.link, "postmaster").length > 0;
        // A trial may have ended, and its PostgreSQL after it, while the host's processes were listed.
        this.#clones.set(pid, isTrial || !isAlive(Number(pid)) ? undefined : host);
      });
  }
}

function marksOf(world: World, host: Host): Promise<Marks> {
  return world.until("a healed server answers", async () => {
    const [started, receiver = "", upstream = "", timeline = ""] =
      (await host.ask(MARKS, "postgres"))?.split("|") ?? [];
    if (started === undefined) return `${host.name} does not`;
    const data = host.path(DATA_DIRECTORY);
    const label = unlessGone(() => readFileSync(`${data}/backup_label.old`, "utf8")) ?? "";
    return {
      found: { started, receiver, upstream, timeline, label, born: statSync(`${data}/global`).birthtimeMs },
    };
  });
}

/** Null: the session is broken, or the server lets none in. */
function identify(sql: postgres.Sql): Promise<string | null> {
  const asked = sql.unsafe(
    "select pid || ' ' || backend_start as id from pg_stat_get_activity(pg_backend_pid())",
  );
  return within(asked, ANSWER_MS_MAX, { clock: realClock, what: "an answer" }).then(
    ([row]) => row?.["id"],
    () => null,
  );
}

function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : null;
    if (code !== "ENOENT" && code !== "ESRCH") throw error;
    return undefined;
  }
}
