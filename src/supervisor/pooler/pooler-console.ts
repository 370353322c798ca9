/** What the supervisor asks and tells PgBouncer's console. */

import { lookup } from "node:dns/promises";
import type { Clock } from "../../base/clock.ts";
import { isSameAddress } from "../../base/same-address.ts";
import { within } from "../../base/within.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import type { Pool, PooledTransaction } from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import {
  GATE_OPEN,
  GATE_SHUT,
  NO_GROWTH,
  type PoolLimits,
  sizeForCancel,
} from "../../postgres/pooler/pool-limits.ts";
import { PoolerSession, type Row, type SessionPlace } from "../../postgres/pooler/pooler-session.ts";
import { OWN_NAMES } from "../../postgres/pooler/render-pooler.ts";
import { identifier } from "../../postgres/quote-sql.ts";
import type { PooledClient } from "./access-watch.ts";

const ANSWER_MS = 2_000;
/** For a command that has waited behind one without an answer. */
const QUEUED_MS_MIN = 100;
const LOGINS_MS_MAX = 1_000;
const POLL_MS = 2;
const UNUSED_POLL_MS = 100;

/** A server connection that a client has. */
export interface Link {
  readonly role: string;
  readonly clientId: string;
  /** host:port */
  readonly server: string;
  readonly transaction: PooledTransaction;
}

/** Says which server connections are meant, by their host:port and the name of their pool. */
export type IsAt = (server: string, database: string) => boolean;

interface ServerConnection {
  readonly id: string;
  readonly database: string;
  /** A client has it. */
  readonly isLinked: boolean;
  /** No other client will get it. */
  readonly isClosing: boolean;
}

/** A pool with all its server connections, and those of them that still log in. */
export interface PoolLoad extends Pool {
  readonly servers: number;
  readonly logins: number;
}

export class PoolerConsole {
  readonly #place: SessionPlace;
  readonly #session: PoolerSession;
  readonly #clock: Clock;
  /** Those that were asked for last, and those that PgBouncer was told. */
  #limits: PoolLimits = {};
  readonly #told = new Map<string, string>();
  #isFinishingLogins = false;
  /** As `loads` has last seen them, until `passCancels`. */
  #pools: readonly Row[] = [];
  #lastAnswer: Promise<unknown> = Promise.resolve();

  constructor(socketPath: string, clock: Clock) {
    // PgBouncer lets its own system user in under this name.
    this.#place = { socketPath, user: "pgbouncer", database: "pgbouncer" };
    this.#session = new PoolerSession(this.#place, clock);
    this.#clock = clock;
  }

  close(): void {
    this.#session.close();
  }

  async version(): Promise<string> {
    const [row] = await this.#ask("SHOW VERSION");
    return row?.["version"]?.replace("PgBouncer ", "") ?? "";
  }

  async isPaused(): Promise<boolean> {
    const rows = await this.#ask("SHOW STATE");
    return rows.some(({ key, value }) => key === "paused" && value === "yes");
  }

  /** For a name without server connections. It outlasts reloads and the end of a pause. */
  async pauseName(name: string): Promise<void> {
    await this.#ask(`PAUSE ${name}`);
  }

  /** It keeps the limits. */
  async reload(): Promise<void> {
    await this.#ask("RELOAD");
    this.#isFinishingLogins = false;
    this.doubtLimits();
    await this.limit(this.#limits);
  }

  /** After `finishLogins` they count from the next reload. */
  async limit(limits: PoolLimits): Promise<void> {
    this.#limits = limits;
    const others = Object.entries(limits).filter(([name, value]) => this.#told.get(name) !== value);
    if (!this.#isFinishingLogins) await this.#set(Object.fromEntries(others));
  }

  /** The next `limit` sets them all. */
  doubtLimits(): void {
    this.#told.clear();
  }

  /** Between two commands PgBouncer begins one login for each session pool that waits. */
  async admitSessions(): Promise<void> {
    if (!this.#isFinishingLogins) await Promise.all([this.#set(GATE_OPEN), this.#set(GATE_SHUT)]);
  }

  /**
   * Raises the size for a moment if a request to cancel needs that. Each pool that waits begins one connection meanwhile.
   *
   * @returns whether a pool has needed that.
   */
  async passCancels(): Promise<boolean> {
    const { default_pool_size: size } = this.#limits;
    if (this.#isFinishingLogins || size === undefined) return false;
    const needs = this.#pools
      .filter((row) => Number(row["cl_waiting_cancel_req"]) > 0)
      .map((row) => sizeForCancel(serversOf(row) + Number(row["sv_active_cancel"])));
    this.#pools = [];
    const needed = Math.max(0, ...needs);
    if (needed <= Number(size)) return false;
    await Promise.all([
      this.#set({ default_pool_size: String(needed) }),
      this.#set({ default_pool_size: size }),
    ]);
    return true;
  }

  /**
   * Each server connection ends as soon as no client has it, and its pool forgets the settings of its first login. It cuts off logins.
   *
   * @param names absent: all.
   */
  async reconnect(names?: readonly string[]): Promise<void> {
    const words = names?.map(consoleWord) ?? [null];
    for (const word of words.includes(null) ? [""] : words) await this.#ask(`RECONNECT ${word}`);
  }

  /** For its last moments: no pool grows any more, and a session is disconnected once it is seen between two transactions. */
  async closeBetweenTransactions(): Promise<void> {
    await this.finishLogins();
    await this.#set({ server_fast_close: "1" });
    await this.reconnect();
  }

  /** After that and SIGINT: until no application has a server connection. PgBouncer itself also waits for its own to a server that hangs. */
  async untilUnused(withinMs: number): Promise<void> {
    // For a session that has come in just before the signal.
    await this.reconnect();
    const untilMs = this.#clock.nowMs() + withinMs;
    const isUsed = async () => (await this.links(() => true)).some(({ role }) => role !== POOLER_ROLE);
    while (this.#clock.nowMs() < untilMs && (await isUsed())) await this.#clock.sleep(UNUSED_POLL_MS);
  }

  /** By name: how often its clients have got a server connection. */
  async uses(): Promise<ReadonlyMap<string, string>> {
    const rows = await this.#ask("SHOW STATS_TOTALS");
    return new Map(rows.map((row) => [row["database"] ?? "", row["server_assignment_count"] ?? ""]));
  }

  async servers(): Promise<readonly ServerConnection[]> {
    return (await this.#ask("SHOW SERVERS")).map(({ id = "", database = "", link = "", close_needed }) => ({
      ...{ id, database },
      ...{ isLinked: link !== "", isClosing: close_needed === "1" },
    }));
  }

  /** As in `PoolerFiles`. */
  async mark(): Promise<string | undefined> {
    const rows = await this.#ask("SHOW DATABASES");
    return rows.find(({ name }) => name === OWN_NAMES.mark)?.["database"];
  }

  /** Those of applications. */
  async pools(): Promise<readonly Pool[]> {
    return (await this.loads()).map(({ servers, logins, ...pool }) => pool);
  }

  async loads(): Promise<readonly PoolLoad[]> {
    const rows = await this.#ask("SHOW POOLS");
    this.#pools = rows;
    return rows
      .filter(({ database, user }) => database !== "pgbouncer" && user !== POOLER_ROLE)
      .map((row) => ({
        database: row["database"] ?? "",
        role: row["user"] ?? "",
        activeClients: Number(row["cl_active"]),
        waitingClients: Number(row["cl_waiting"]),
        activeServers: Number(row["sv_active"]),
        idleServers: Number(row["sv_idle"]) + Number(row["sv_used"]),
        longestWaitMs: longestWaitOf(row),
        servers: serversOf(row),
        logins: Number(row["sv_login"]),
      }));
  }

  /** The applications' roles that it pools by session now. */
  async sessionRoles(): Promise<readonly string[]> {
    const rows = await this.#ask("SHOW POOLS");
    return rows.flatMap(({ user = "", pool_mode: mode }) =>
      mode === "session" && user !== POOLER_ROLE ? [user] : [],
    );
  }

  /**
   * A pause, and a reload with another server, cut off logins to the server. PgBouncer takes that for a failure, and then refuses the
   * pool's queries until a login has worked. So pools are kept from growing, until the next reload, and their logins are waited for.
   */
  async finishLogins(): Promise<void> {
    this.#isFinishingLogins = true;
    await this.#set(NO_GROWTH);
    const untilMs = this.#clock.nowMs() + LOGINS_MS_MAX;
    while ((await this.#ask("SHOW POOLS")).some((row) => row["sv_login"] !== "0")) {
      if (this.#clock.nowMs() >= untilMs) return;
      await this.#clock.sleep(POLL_MS);
    }
  }

  async links(isAt: IsAt): Promise<readonly Link[]> {
    const serverOf = ({ addr, port }: Row) => `${addr}:${port}`;
    const servers = (await this.#ask("SHOW SERVERS")).filter(
      (row) => row["state"] === "active" && isAt(serverOf(row), row["database"] ?? ""),
    );
    if (servers.length === 0) return [];
    const clients = new Map((await this.#ask("SHOW CLIENTS")).map((row) => [row["ptr"], row]));
    return servers.map((row) => {
      const { id = "", addr = "", application_name: application = "" } = clients.get(row["link"]) ?? {};
      const { user: role = "", database = "", remote_pid: pid } = row;
      return {
        role,
        clientId: id,
        server: serverOf(row),
        transaction: { pid: Number(pid), role, database, client: addr, application },
      };
    });
  }

  /** Without requests to cancel a query. */
  async clients(): Promise<readonly PooledClient[]> {
    const rows = await this.#ask("SHOW CLIENTS");
    return rows
      .filter(({ state = "" }) => !state.includes("cancel"))
      .map(({ id = "", user = "", database = "", link = "" }) => ({
        id,
        role: user,
        database,
        isLinked: link !== "",
      }));
  }

  /** The ids of some clients. `agoMs` tells when a client has connected, and when it has last sent something, to a second. */
  async clientsWhere(
    isMeant: (
      role: string,
      database: string,
      hasPrepared: boolean,
      agoMs: (event: "connect" | "request") => number,
    ) => boolean,
  ): Promise<readonly string[]> {
    const rows = await this.#ask("SHOW CLIENTS");
    // The times are in PgBouncer's zone, and the latest is that of this question.
    const msOf = (time = "") => Date.parse(`${time.slice(0, 19).replace(" ", "T")}Z`);
    const nowMs = rows.reduce((latest, row) => Math.max(latest, msOf(row["request_time"])), 0);
    return rows
      .filter(
        ({ user = "", database = "", prepared_statements: count, ...row }) =>
          database !== "pgbouncer" &&
          isMeant(user, database, Number(count) > 0, (event) => nowMs - msOf(row[`${event}_time`])),
      )
      .map(({ id = "" }) => id);
  }

  /** Whether PgBouncer keeps this boolean setting for each client. It refuses any other at a login, whatever its release or its build. */
  async keepsForClients(setting: string): Promise<boolean> {
    const session = new PoolerSession({ ...this.#place, settings: { [setting]: "off" } }, this.#clock);
    try {
      await session.query("SHOW VERSION", ANSWER_MS);
      return true;
    } catch (error) {
      if (String(error).includes("unsupported startup parameter")) return false;
      throw error;
    } finally {
      session.close();
    }
  }

  /** It may have left meanwhile. */
  async endClient(clientId: string): Promise<void> {
    if (clientId === "") return;
    await this.#ask(`KILL_CLIENT ${clientId}`).catch((error: unknown) => {
      if (!String(error).includes("client not found")) throw error;
    });
  }

  async #set(limits: PoolLimits): Promise<void> {
    const entries = Object.entries(limits);
    for (const [name, value] of entries) this.#told.set(name, value);
    await Promise.all(entries.map(([name, value]) => this.#ask(`SET ${name} = '${value}'`)));
  }

  /** One at a time, in the order of the calls: PgBouncer may begin an answer before it has sent all of a long one. */
  #ask(command: string): Promise<readonly Row[]> {
    const untilMs = this.#clock.nowMs() + ANSWER_MS;
    const leftMs = () => Math.max(QUEUED_MS_MIN, untilMs - this.#clock.nowMs());
    const answer = this.#lastAnswer.then(() => this.#session.query(command, leftMs()));
    // Its caller gets the error.
    this.#lastAnswer = answer.catch(() => this.doubtLimits());
    return answer;
  }
}

/** Short, whatever the directory is called, and it leads to no other process. */
export function socketOf({ pid }: { readonly pid: number }, port: number): string {
  return `/proc/${pid}/cwd/.s.PGSQL.${port}`;
}

function serversOf(pool: Row): number {
  const states = ["sv_active", "sv_idle", "sv_used", "sv_tested", "sv_being_canceled", "sv_login"];
  return states.reduce((sum, state) => sum + Number(pool[state]), 0);
}

function longestWaitOf(pool: Row): number {
  return Number(pool["maxwait"]) * 1_000 + Math.round(Number(pool["maxwait_us"]) / 1_000);
}

/** A name as a command's argument. Null: the console takes 63 bytes at most, quotes included; or the name was not UTF-8. */
export function consoleWord(name: string): string | null {
  const word = /^[0-9a-z_]+$/.test(name) ? name : identifier(name);
  return Buffer.byteLength(word) <= 63 && !name.includes("\ufffd") ? word : null;
}

/** Tells by host:port whether a server connection leads to this server, whose host may be a name. */
export async function leadsTo({ host, port, addresses }: Upstream): Promise<(server: string) => boolean> {
  const hosts = addresses ?? (await lookup(host, { all: true })).map(({ address }) => address);
  return (server) => hosts.some((address) => isSameAddress(`${address}:${port}`, server));
}

/** Whether a server, named by host:port as PgBouncer shows it, takes a connection. */
export async function takesConnections(server: string, clock: Clock): Promise<boolean> {
  const at = server.lastIndexOf(":");
  const place = { hostname: server.slice(0, at), port: Number(server.slice(at + 1)) };
  const tried = Bun.connect({ ...place, socket: { data: () => undefined } }).then((socket) => socket.end());
  return within(tried, ANSWER_MS, { clock, what: server }).then(
    () => true,
    () => false,
  );
}
