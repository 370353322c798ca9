/** The supervisor's queries and commands on PgBouncer's admin console. */

import { lookup } from "node:dns/promises";
import type { Clock } from "../../base/clock.ts";
import { isSameAddress } from "../../base/same-address.ts";
import { within } from "../../base/within.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import type { Pool, PooledTransaction } from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import {
  NO_GROWTH,
  type PoolLimits,
  poolSizeForCancel,
  RESERVE_POOL_CLOSED,
  RESERVE_POOL_OPEN,
} from "../../postgres/pooler/pool-limits.ts";
import { PoolerSession, type PoolerSessionTarget, type Row } from "../../postgres/pooler/pooler-session.ts";
import { INTERNAL_NAMES } from "../../postgres/pooler/render-pooler.ts";
import { quoteSqlIdentifier } from "../../postgres/quote-sql.ts";
import type { PooledClient } from "./access-watch.ts";

const COMMAND_DEADLINE_MS = 2_000;
/** The shortest deadline for a command that was queued behind a command that got no answer. */
const QUEUED_DEADLINE_MS_MIN = 100;
const LOGIN_WAIT_MS_MAX = 1_000;
const LOGIN_POLL_MS = 2;
const UNUSED_POLL_MS = 100;

/** A server connection that is assigned to a client. */
export interface AssignedServer {
  readonly role: string;
  readonly clientId: string;
  /** The server's address, as host:port. */
  readonly server: string;
  readonly transaction: PooledTransaction;
}

/** Selects server connections by the server's host:port and by the database name of their pool. */
export type ServerFilter = (server: string, database: string) => boolean;

interface ServerConnection {
  readonly id: string;
  readonly database: string;
  /** Whether the connection is assigned to a client. */
  readonly isLinked: boolean;
  /** Whether PgBouncer will close the connection instead of giving it to another client. */
  readonly isClosing: boolean;
}

/**
 * A pool with the number of all its server connections (`servers`), and of those that are still logging in
 * (`logins`).
 */
export interface PoolLoad extends Pool {
  readonly servers: number;
  readonly logins: number;
}

export class PoolerConsole {
  readonly #target: PoolerSessionTarget;
  readonly #session: PoolerSession;
  readonly #clock: Clock;
  /** The limits that were last requested. */
  #limits: PoolLimits = {};
  /** The settings that PgBouncer is believed to have, because they were sent with `SET`. */
  readonly #sentLimits = new Map<string, string>();
  #isFinishingLogins = false;
  /** The rows of `SHOW POOLS` that `poolLoads` has last read. `makeRoomForCancelRequests` consumes them. */
  #lastPoolRows: readonly Row[] = [];
  #lastAnswer: Promise<unknown> = Promise.resolve();

  constructor(socketPath: string, clock: Clock) {
    // PgBouncer admits its own system user to the console under this name.
    this.#target = { socketPath, user: "pgbouncer", database: "pgbouncer" };
    this.#session = new PoolerSession(this.#target, clock);
    this.#clock = clock;
  }

  close(): void {
    this.#session.close();
  }

  async version(): Promise<string> {
    const [row] = await this.#send("SHOW VERSION");
    return row?.["version"]?.replace("PgBouncer ", "") ?? "";
  }

  async isPaused(): Promise<boolean> {
    const rows = await this.#send("SHOW STATE");
    return rows.some(({ key, value }) => key === "paused" && value === "yes");
  }

  /**
   * Pauses one database name, which must have no server connections. That pause survives reloads and the end
   * of a global pause.
   */
  async pauseName(name: string): Promise<void> {
    await this.#send(`PAUSE ${name}`);
  }

  /** Closes all connections of one database name, and pauses that name until `resumeName`. */
  async closeName(name: string): Promise<void> {
    await this.#send(`KILL ${name}`);
  }

  /** Ends the pause of one database name, if it has one. */
  async resumeName(name: string): Promise<void> {
    const rows = await this.#send("SHOW DATABASES");
    if (rows.some((row) => row["name"] === name && row["paused"] === "1")) await this.#send(`RESUME ${name}`);
  }

  /** Reloads the configuration files, and then sets the requested limits again. */
  async reload(): Promise<void> {
    await this.#send("RELOAD");
    this.#isFinishingLogins = false;
    this.forgetSentLimits();
    await this.setLimits(this.#limits);
  }

  /**
   * Sets the limits that PgBouncer does not have yet. After `finishLogins`, the limits take effect only with
   * the next reload.
   */
  async setLimits(limits: PoolLimits): Promise<void> {
    this.#limits = limits;
    const changedLimits = Object.entries(limits).filter(
      ([name, value]) => this.#sentLimits.get(name) !== value,
    );
    if (!this.#isFinishingLogins) await this.#set(Object.fromEntries(changedLimits));
  }

  /** Forgets which limits PgBouncer has, so that the next call of `setLimits` sets all of them. */
  forgetSentLimits(): void {
    this.#sentLimits.clear();
  }

  /**
   * Opens the reserve pool and closes it again. Between the two commands PgBouncer starts one server login
   * for each session pool with waiting clients.
   */
  async growSessionPools(): Promise<void> {
    if (!this.#isFinishingLogins)
      await Promise.all([this.#set(RESERVE_POOL_OPEN), this.#set(RESERVE_POOL_CLOSED)]);
  }

  /**
   * Raises the pool size for a moment if a cancel request needs a connection. Each pool with waiting clients
   * opens one connection in that moment.
   *
   * @returns whether the size had to be raised.
   */
  async makeRoomForCancelRequests(): Promise<boolean> {
    const { default_pool_size: size } = this.#limits;
    if (this.#isFinishingLogins || size === undefined) return false;
    const neededSizes = this.#lastPoolRows
      .filter((row) => Number(row["cl_waiting_cancel_req"]) > 0)
      .map((row) => poolSizeForCancel(serverCountOf(row) + Number(row["sv_active_cancel"])));
    this.#lastPoolRows = [];
    const neededSize = Math.max(0, ...neededSizes);
    if (neededSize <= Number(size)) return false;
    await Promise.all([
      this.#set({ default_pool_size: String(neededSize) }),
      this.#set({ default_pool_size: size }),
    ]);
    return true;
  }

  /**
   * Sends `RECONNECT`. Each server connection closes as soon as no client has it, and its pool forgets the
   * settings of its first login. Server logins that are in progress are aborted.
   *
   * @param names the database names to reconnect. If absent, all are reconnected.
   */
  async reconnect(names?: readonly string[]): Promise<void> {
    const quotedNames = names?.map(quoteForConsole) ?? [null];
    for (const quotedName of quotedNames.includes(null) ? [""] : quotedNames)
      await this.#send(`RECONNECT ${quotedName}`);
  }

  /**
   * Prepares PgBouncer's shutdown: no pool grows any more, and a session is disconnected as soon as it is
   * between two transactions.
   */
  async closeBetweenTransactions(): Promise<void> {
    await this.finishLogins();
    await this.#set({ server_fast_close: "1" });
    await this.reconnect();
  }

  /**
   * Waits until no application has a server connection. Call it after `closeBetweenTransactions` and SIGINT.
   * PgBouncer's own shutdown would also wait for the pooler's own connections to a server that hangs.
   */
  async waitUntilUnused(withinMs: number): Promise<void> {
    // The second `RECONNECT` covers a session that has connected just before the signal.
    await this.reconnect();
    const untilMs = this.#clock.nowMs() + withinMs;
    const isUsed = async () =>
      (await this.assignedServers(() => true)).some(({ role }) => role !== POOLER_ROLE);
    while (this.#clock.nowMs() < untilMs && (await isUsed())) await this.#clock.sleep(UNUSED_POLL_MS);
  }

  /** Returns, for each database name, how often its clients have been assigned a server connection. */
  async assignmentCounts(): Promise<ReadonlyMap<string, string>> {
    const rows = await this.#send("SHOW STATS_TOTALS");
    return new Map(rows.map((row) => [row["database"] ?? "", row["server_assignment_count"] ?? ""]));
  }

  async servers(): Promise<readonly ServerConnection[]> {
    return (await this.#send("SHOW SERVERS")).map(({ id = "", database = "", link = "", close_needed }) => ({
      ...{ id, database },
      ...{ isLinked: link !== "", isClosing: close_needed === "1" },
    }));
  }

  /** Returns the fingerprint of the files that PgBouncer has loaded (see `renderPooler`). */
  async mark(): Promise<string | undefined> {
    const rows = await this.#send("SHOW DATABASES");
    return rows.find(({ name }) => name === INTERNAL_NAMES.mark)?.["database"];
  }

  /** Returns the applications' pools, without those of the console and of the pooler's own role. */
  async pools(): Promise<readonly Pool[]> {
    return (await this.poolLoads()).map(({ servers, logins, ...pool }) => pool);
  }

  async poolLoads(): Promise<readonly PoolLoad[]> {
    const rows = await this.#send("SHOW POOLS");
    this.#lastPoolRows = rows;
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
        servers: serverCountOf(row),
        logins: Number(row["sv_login"]),
      }));
  }

  /** Returns the applications' roles for which PgBouncer currently uses session pooling. */
  async sessionRoles(): Promise<readonly string[]> {
    const rows = await this.#send("SHOW POOLS");
    return rows.flatMap(({ user = "", pool_mode: mode }) =>
      mode === "session" && user !== POOLER_ROLE ? [user] : [],
    );
  }

  /**
   * Keeps all pools from growing until the next reload, and waits for the server logins that are in progress.
   *
   * A pause aborts such logins, and so does a reload that names another server. PgBouncer treats an aborted
   * login as a failure, and then refuses the pool's queries until another login has succeeded.
   */
  async finishLogins(): Promise<void> {
    this.#isFinishingLogins = true;
    await this.#set(NO_GROWTH);
    const untilMs = this.#clock.nowMs() + LOGIN_WAIT_MS_MAX;
    while ((await this.#send("SHOW POOLS")).some((row) => row["sv_login"] !== "0")) {
      if (this.#clock.nowMs() >= untilMs) return;
      await this.#clock.sleep(LOGIN_POLL_MS);
    }
  }

  async assignedServers(filter: ServerFilter): Promise<readonly AssignedServer[]> {
    const serverOf = ({ addr, port }: Row) => `${addr}:${port}`;
    const servers = (await this.#send("SHOW SERVERS")).filter(
      (row) => row["state"] === "active" && filter(serverOf(row), row["database"] ?? ""),
    );
    if (servers.length === 0) return [];
    const clients = new Map((await this.#send("SHOW CLIENTS")).map((row) => [row["ptr"], row]));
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

  /** Returns all clients, except for connections that carry a cancel request. */
  async clients(): Promise<readonly PooledClient[]> {
    const rows = await this.#send("SHOW CLIENTS");
    return rows
      .filter(({ state = "" }) => !state.includes("cancel"))
      .map(({ id = "", user = "", database = "", link = "" }) => ({
        id,
        role: user,
        database,
        isLinked: link !== "",
      }));
  }

  /**
   * Returns the ids of the clients that match. The predicate's `agoMs` returns how long ago a client
   * connected or last sent a request, with a precision of one second.
   */
  async clientsWhere(
    matches: (
      role: string,
      database: string,
      hasPrepared: boolean,
      agoMs: (event: "connect" | "request") => number,
    ) => boolean,
  ): Promise<readonly string[]> {
    const rows = await this.#send("SHOW CLIENTS");
    // The times are in PgBouncer's time zone, so the latest request time, which is that of this query, serves
    // as the current time.
    const msOf = (time = "") => Date.parse(`${time.slice(0, 19).replace(" ", "T")}Z`);
    const nowMs = rows.reduce((latest, row) => Math.max(latest, msOf(row["request_time"])), 0);
    return rows
      .filter(
        ({ user = "", database = "", prepared_statements: count, ...row }) =>
          database !== "pgbouncer" &&
          matches(user, database, Number(count) > 0, (event) => nowMs - msOf(row[`${event}_time`])),
      )
      .map(({ id = "" }) => id);
  }

  /**
   * Checks whether PgBouncer tracks this boolean setting for each client. The test works with every release
   * and build, because PgBouncer refuses a login with a startup parameter that it does not track.
   */
  async tracksPerClient(setting: string): Promise<boolean> {
    const session = new PoolerSession({ ...this.#target, settings: { [setting]: "off" } }, this.#clock);
    try {
      await session.query("SHOW VERSION", COMMAND_DEADLINE_MS);
      return true;
    } catch (error) {
      if (String(error).includes("unsupported startup parameter")) return false;
      throw error;
    } finally {
      session.close();
    }
  }

  /** Disconnects a client. It is no error if the client is already gone. */
  async disconnectClient(clientId: string): Promise<void> {
    if (clientId === "") return;
    await this.#send(`KILL_CLIENT ${clientId}`).catch((error: unknown) => {
      if (!String(error).includes("client not found")) throw error;
    });
  }

  async #set(limits: PoolLimits): Promise<void> {
    const entries = Object.entries(limits);
    for (const [name, value] of entries) this.#sentLimits.set(name, value);
    await Promise.all(entries.map(([name, value]) => this.#send(`SET ${name} = '${value}'`)));
  }

  /**
   * Sends commands one at a time, in the order of the calls, because PgBouncer may start a response before it
   * has sent all of a long previous one.
   */
  #send(command: string): Promise<readonly Row[]> {
    const untilMs = this.#clock.nowMs() + COMMAND_DEADLINE_MS;
    const remainingMs = () => Math.max(QUEUED_DEADLINE_MS_MIN, untilMs - this.#clock.nowMs());
    const answer = this.#lastAnswer.then(() => this.#session.query(command, remainingMs()));
    // The error is passed to the caller through `answer`. After a failure it is not known which limits
    // PgBouncer has.
    this.#lastAnswer = answer.catch(() => this.forgetSentLimits());
    return answer;
  }
}

/**
 * Returns a path to PgBouncer's socket through `/proc`. That path is short whatever the directory is called,
 * and cannot lead to another process's socket.
 */
export function poolerSocketOf({ pid }: { readonly pid: number }, port: number): string {
  return `/proc/${pid}/cwd/.s.PGSQL.${port}`;
}

function serverCountOf(pool: Row): number {
  const states = ["sv_active", "sv_idle", "sv_used", "sv_tested", "sv_being_canceled", "sv_login"];
  return states.reduce((sum, state) => sum + Number(pool[state]), 0);
}

function longestWaitOf(pool: Row): number {
  return Number(pool["maxwait"]) * 1_000 + Math.round(Number(pool["maxwait_us"]) / 1_000);
}

/**
 * Quotes a name as the argument of a console command. Returns null if the result exceeds the console's limit
 * of 63 bytes, quotes included, or if the name was not UTF-8.
 */
export function quoteForConsole(name: string): string | null {
  const quotedName = /^[0-9a-z_]+$/.test(name) ? name : quoteSqlIdentifier(name);
  return Buffer.byteLength(quotedName) <= 63 && !name.includes("\ufffd") ? quotedName : null;
}

/**
 * Returns a predicate that checks whether a host:port, as PgBouncer shows it, is this server. The server's
 * host may be a name, which is then resolved.
 */
export async function addressMatcherOf({
  host,
  port,
  addresses,
}: Upstream): Promise<(server: string) => boolean> {
  const hosts = addresses ?? (await lookup(host, { all: true })).map(({ address }) => address);
  return (server) => hosts.some((address) => isSameAddress(`${address}:${port}`, server));
}

/** Checks whether a server, given as host:port as PgBouncer shows it, accepts a TCP connection. */
export async function acceptsConnections(server: string, clock: Clock): Promise<boolean> {
  const colonIndex = server.lastIndexOf(":");
  const endpoint = { hostname: server.slice(0, colonIndex), port: Number(server.slice(colonIndex + 1)) };
  const attempt = Bun.connect({ ...endpoint, socket: { data: () => undefined } }).then((socket) =>
    socket.end(),
  );
  return within(attempt, COMMAND_DEADLINE_MS, { clock, what: server }).then(
    () => true,
    () => false,
  );
}
