/** One client of a load: it finds its server as a driver with several hosts does, and paces its work. */
import { READ_SUFFIX } from "../../../src/cluster/pooler/pooler.ts";
import type { Grounds } from "./kind.ts";
import { PASSWORD, USERS } from "./schema.ts";
import { type Login, type Server, Session, SessionError } from "./session.ts";

/** What the clients of one load share. */
export interface Progress {
  /** Pieces of work that were done. */
  turns: number;
  /** Nothing is held any longer. */
  isEnding: boolean;
  /** Nothing is begun any longer. */
  isOver(): boolean;
}

interface Target {
  /** The application unless it says. Only that goes through a pooler. */
  readonly as?: keyof typeof USERS;
  readonly database?: string;
  readonly replication?: "true" | "database";
  /** The primary unless it says. */
  readonly on?: "standby" | Server;
  /** A server may end it without a fault. */
  readonly isExpendable?: boolean;
}

export const TOO_MANY_CONNECTIONS = "53300";
/** A backend whose client is cut off lets go of its locks and its place. */
const DIRECT_OPTIONS = [
  "statement_timeout=25s",
  "idle_in_transaction_session_timeout=30s",
  "idle_session_timeout=90s",
  "client_connection_check_interval=1s",
]
  .map((each) => `-c ${each}`)
  .join(" ");
/** A longer transaction through a pooler fails a switchover, as the manual says. */
const POOLED_HOLD_MS = 200;
const LOOK_MS = 50;

export class Client {
  readonly grounds: Grounds;
  readonly progress: Progress;
  /** Among the clients of its load, from 0. */
  readonly index: number;
  readonly #sessions = new Set<Session>();
  #primary: string | null = null;

  constructor(grounds: Grounds, progress: Progress, index: number) {
    this.grounds = grounds;
    this.progress = progress;
    this.index = index;
  }

  get isPooled(): boolean {
    return this.grounds.poolers() !== null;
  }

  /** @throws {SessionError} if no server of the wanted kind admits it. */
  async open(target: Target = {}): Promise<Session> {
    const { random } = this.grounds;
    const poolers = target.as === undefined ? this.grounds.poolers() : null;
    if (typeof target.on === "object") return this.#connect(target.on, target, poolers !== null);
    const servers = random
      .shuffle(poolers ?? this.grounds.servers())
      .toSorted((one, other) => Number(other.name === this.#primary) - Number(one.name === this.#primary));
    let refusal = new SessionError("a login", `no server is ${target.on ?? "primary"}`);
    for (const server of servers) {
      try {
        const session = await this.#connect(server, target, poolers !== null);
        if (poolers !== null || (await this.#isRightServer(session, target))) return session;
        this.close(session);
      } catch (error) {
        if (!(error instanceof SessionError)) throw error;
        refusal = error;
      }
    }
    throw refusal;
  }

  /** Does a piece of work again and again, with a pause after each, until the load is over. */
  async repeat(pauseMs: number, work: (turn: number) => Promise<unknown>): Promise<void> {
    while (!this.progress.isOver()) {
      await work(this.progress.turns);
      this.progress.turns += 1;
      await this.wait(pauseMs);
    }
  }

  /** Keeps what its sessions hold. Never for long: an operator's command may be waiting for it. */
  hold(): Promise<void> {
    return this.wait(this.isPooled ? POOLED_HOLD_MS : this.grounds.holdMs);
  }

  /** Cut short when the load ends. @throws {SessionError} as soon as one of its sessions is gone. */
  async wait(durationMs: number): Promise<void> {
    const endMs = performance.now() + durationMs;
    do {
      await Bun.sleep(LOOK_MS);
      for (const { failure } of this.#sessions) if (failure !== null) throw failure;
    } while (!this.progress.isEnding && performance.now() < endMs);
  }

  close(session: Session): void {
    this.#sessions.delete(session);
    session.close();
  }

  closeAll(): void {
    for (const session of this.#sessions) this.close(session);
  }

  async #isRightServer(session: Session, { on }: Target): Promise<boolean> {
    // A WAL sender knows the command in capitals only.
    const isStandby = (await session.ask("SHOW in_hot_standby"))[0]?.["in_hot_standby"] === "on";
    if (!isStandby && on === undefined) this.#primary = session.server.name;
    return isStandby === (on === "standby");
  }

  async #connect(server: Server, target: Target, isPooler: boolean): Promise<Session> {
    if (this.progress.isOver()) throw new SessionError("a login", "the load is over");
    const suffix = isPooler && target.on === "standby" ? READ_SUFFIX : "";
    const login: Login = {
      user: USERS[target.as ?? "application"],
      password: PASSWORD,
      database: `${target.database ?? this.grounds.database}${suffix}`,
      ...(target.replication !== undefined && { replication: target.replication }),
      ...(!isPooler && { options: DIRECT_OPTIONS }),
    };
    const session = new Session(server, login, (why) => {
      if (target.isExpendable !== true) this.grounds.onEnded(isPooler ? null : server, why);
    });
    this.#sessions.add(session);
    try {
      await session.connect();
      return session;
    } catch (error) {
      this.close(session);
      throw error;
    }
  }
}
