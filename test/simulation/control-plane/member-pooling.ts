/** A member's part in pooling: production's loop and its drain, with the calls between members over the model's network. */
import { type DrainAction, drainPoolers } from "../../../src/agent/pooler/drain-poolers.ts";
import { PoolerLoop, type PoolerLoopOptions } from "../../../src/agent/pooler/pooler-loop.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { messageOf } from "../../../src/base/message-of.ts";
import { err, ok, type Result } from "../../../src/base/result.ts";
import type { CallHost } from "../../../src/cluster/host-calls.ts";
import { DRAIN_POOLER, type DrainRequest, type PauseRequest } from "../../../src/cluster/pooler/calls.ts";
import type { PoolerAccess } from "../../../src/cluster/pooler/pooler-access.ts";
import type { Host } from "./host.ts";
import type { MemberProcess } from "./member-process.ts";
import type { World } from "./world.ts";

type Parts = Omit<PoolerLoopOptions, "host" | "accessFor" | "isRefusing" | "names">;
type Answer = Result<unknown, string>;

export class MemberPooling {
  readonly loop: PoolerLoop;
  readonly #world: World;
  readonly #host: Host;
  readonly #process: MemberProcess;
  readonly #parts: Parts;

  constructor(world: World, host: Host, process: MemberProcess, parts: Parts) {
    this.#world = world;
    this.#host = host;
    this.#process = process;
    this.#parts = parts;
    this.loop = new PoolerLoop({
      ...parts,
      host: { program: null, listen: { host: "*", port: 6432 }, advertise: `${host.address}:6432` },
      // Nobody logs in to a model.
      accessFor: async () => ok({} as PoolerAccess),
      isRefusing: async () => false,
      names: { addressesOf: () => undefined, fallbackAddressesOf: () => undefined },
    });
  }

  /** The action `drain-poolers`. */
  async drain(drain: DrainAction): Promise<void> {
    const { sabotage } = this.#world;
    if (sabotage === "stop-a-standby-under-its-readers" && drain.stopId === undefined) return;
    const ask = ((to, call, request) => this.#ask(to, call, request)) as CallHost;
    // The model's pooler holds a connection only for a transaction.
    const drained = drainPoolers({ ...this.#parts, ask, idleAmong: async () => [] }, drain);
    if (sabotage !== "stop-before-the-poolers-have-paused") await drained;
  }

  #ask(to: MemberId, { method, deadlineMs }: Parameters<CallHost>[1], request: unknown): Promise<Answer> {
    if (to === this.#host.id) return this.#answer(method, request);
    const [world, host] = [this.#world, this.#host];
    return new Promise((resolve) => {
      const hear = (answer: Answer) => this.#process.enter(() => resolve(answer));
      world.later(host, deadlineMs, () => hear(err("no answer in time")));
      const target = world.hosts.find(({ id }) => id === to);
      const called = target?.process;
      if (target === undefined || called?.pooling == null) return;
      const { pooling } = called;
      const answer = async () => {
        const answered = await pooling.#answer(method, request);
        world.send(target, host, () => hear(answered));
      };
      world.send(host, target, () => called.enter(() => void answer()));
    });
  }

  async #answer(method: string, request: unknown): Promise<Answer> {
    if (method !== DRAIN_POOLER.method) return ok(this.loop.resume((request as PauseRequest).id));
    const isDeaf = this.#world.sabotage === "take-a-timeout-for-a-drain";
    return this.loop.drain(request as DrainRequest).then(
      (running) => ok(isDeaf ? [] : running),
      (error: unknown) => err(messageOf(error)),
    );
  }
}
