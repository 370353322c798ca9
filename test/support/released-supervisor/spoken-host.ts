/** A supervisor that is spoken to in plain lines. Nothing here has the types of the protocol, which may change while the lines may not. */
import { connect, type Socket } from "node:net";
import { basename, delimiter, join } from "node:path";
import { createInterface } from "node:readline";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import type { Installation } from "../../../src/postgres/versions.ts";
import { isSameProcess, processStartTicks } from "../../../src/supervisor/process/process-table.ts";
import { startSupervisorProcess } from "../../../src/supervisor/process/spawn.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { freePort } from "../ports-in-turn.ts";
import { realClock } from "../postgres/postgres-clock.ts";
import { until, untilTrue } from "../until.ts";
import { at } from "./plain-json.ts";

export interface Request {
  readonly kind: string;
  readonly [field: string]: unknown;
}

/** Two lines of the socket. */
export interface Exchange {
  readonly asked: string;
  readonly answered: string;
}

export interface Programs {
  /** guacamole, where PostgreSQL's user can run it. */
  readonly binary: string;
  /** Data is made with the first, and upgraded to the second. */
  readonly majors: readonly [Installation, Installation];
}

/** Runs a program as PostgreSQL's user. It must succeed. */
export function runAsOwner(...command: readonly string[]): string {
  const { uid, gid } = postgresUser();
  const run = Bun.spawnSync([...command], { uid, gid, cwd: "/", env: { PATH: process.env["PATH"] ?? "" } });
  if (!run.success) throw new Error(`${command.join(" ")}: ${run.stderr.toString()}`);
  return run.stdout.toString().trim();
}

export class SpokenHost {
  readonly name: string;
  readonly home: string;
  readonly data: string;
  readonly port = freePort();
  readonly exchanges: Exchange[] = [];
  readonly events: string[] = [];
  readonly #programs: Programs;
  readonly #open = new Map<unknown, PromiseWithResolvers<string>>();
  #socket: Socket | null = null;
  #pid: number | null = null;
  #nextId = 1;

  /** @param home a directory of PostgreSQL's user, or one that this user can make. */
  constructor(home: string, programs: Programs) {
    this.name = basename(home);
    this.home = home;
    this.data = join(home, "data");
    this.#programs = programs;
    runAsOwner("mkdir", "-p", home);
  }

  get upstream(): { readonly host: string; readonly port: number } {
    return { host: "127.0.0.1", port: this.port };
  }

  async start(): Promise<this> {
    const { binary, majors } = this.#programs;
    const socketPath = join(`${this.data}.guacamole`, "supervisor.sock");
    this.#pid = await startSupervisorProcess({
      command: [binary, "supervise"],
      dataDirectory: this.data,
      binDirectory: majors[0].binDirectory,
      socketPath,
      user: postgresUser().name,
      environment: { PATH: [majors[1].binDirectory, process.env["PATH"]].join(delimiter) },
      clock: realClock,
      deadlineMs: WAIT_MS_MAX,
    });
    const socket = connect(socketPath);
    const failAll = (error: Error) => {
      for (const { reject } of this.#open.values()) reject(error);
    };
    socket.on("close", () => failAll(new Error(`the supervisor of ${this.name} has closed its socket`)));
    createInterface({ input: socket })
      .on("error", failAll)
      .on("line", (line) => {
        const id = at(JSON.parse(line), "id");
        if (id === undefined) this.events.push(line);
        else this.#open.get(id)?.resolve(line);
      });
    this.#socket = socket;
    return this;
  }

  /** @returns the response, which must be no refusal. */
  ask(request: Request): Promise<unknown> {
    return this.askUntil(request, () => true);
  }

  /** Asks again and again, and notes only the last answer. */
  async askUntil(request: Request, isWanted: (response: unknown) => boolean): Promise<unknown> {
    let last = "";
    const wanted = async () => {
      const { exchange, response } = await this.#exchange(request);
      last = exchange.answered;
      if (at(response, "ok") !== true) throw new Error(`${this.name}: ${exchange.asked} is refused: ${last}`);
      return isWanted(response) ? { exchange, response } : null;
    };
    const { exchange, response } = await until(
      `${this.name} answers '${request.kind}' so`,
      wanted,
      () => last,
    );
    this.exchanges.push(exchange);
    return response;
  }

  async isRefused(code: string, request: Request): Promise<void> {
    const { exchange, response } = await this.#exchange(request);
    if (at(response, "code") !== code)
      throw new Error(`${this.name}: ${exchange.asked} is not refused with ${code}: ${exchange.answered}`);
    this.exchanges.push(exchange);
  }

  sql(text: string): string {
    return runAsOwner(this.#program("psql"), "-XAtqc", text, this.#connection);
  }

  async untilSql(text: string): Promise<void> {
    const isReady = () => Bun.spawnSync([this.#program("pg_isready"), "-d", this.#connection]).success;
    await untilTrue(`${this.name} says: ${text}`, () => isReady() && this.sql(text) === "t");
  }

  /** PostgreSQL stops, and the supervisor ends. */
  async end(): Promise<void> {
    if (this.#pid === null) return;
    await this.#exchange({ kind: "stop", mode: "immediate", deadlineMs: WAIT_MS_MAX });
    await this.endSupervisor("SIGTERM");
  }

  async endSupervisor(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    const pid = this.#pid;
    const ticks = pid === null ? null : processStartTicks(pid);
    this.#pid = null;
    this.#socket?.destroy();
    if (pid === null || ticks === null) return;
    process.kill(pid, signal);
    await untilTrue(`the supervisor of ${this.name} ends`, () => !isSameProcess(pid, ticks));
  }

  get #connection(): string {
    return `host=${this.home} port=${this.port} user=postgres dbname=postgres`;
  }

  #program(name: string): string {
    return join(this.#programs.majors[1].binDirectory, name);
  }

  async #exchange(request: Request): Promise<{ readonly exchange: Exchange; readonly response: unknown }> {
    if (this.#socket?.writable !== true) throw new Error(`${this.name} has no supervisor`);
    const id = this.#nextId++;
    const answer = Promise.withResolvers<string>();
    this.#open.set(id, answer);
    const asked = JSON.stringify({ id, request });
    this.#socket.write(`${asked}\n`);
    const answered = await answer.promise.finally(() => this.#open.delete(id));
    return { exchange: { asked, answered }, response: at(JSON.parse(answered), "response") };
  }
}
