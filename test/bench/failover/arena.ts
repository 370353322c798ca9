/** A rival that stands, with its writers. */
import { randomBytes } from "node:crypto";
import type { Clock } from "../../../src/base/clock.ts";
import type { CleanUps } from "../clean-ups.ts";
import { nameOf } from "./effort.ts";
import type { Rival, RivalServer } from "./rival.ts";
import { isBusy, type Scenario } from "./scenario.ts";
import { Servers } from "./servers.ts";
import { createLedger, FAST, Writers } from "./writers.ts";

export interface Arena {
  readonly rival: Rival;
  readonly servers: Servers;
  readonly writers: Writers;
  readonly password: string;
  close(): Promise<void>;
}

/** Between two failures: checkpoints end, retries come to rest, and no reign is as short as in a loop of crashes. */
const SETTLE_MS = 3_000;
/** After the writers have connected. */
const PREPARED_MS = 500;
const WAIT_MS_MAX = 120_000;

/** From nothing to three that stream; the writers are not started. `cleanUps` removes all of it. */
export async function openArena(rival: Rival, cleanUps: CleanUps, clock: Clock, pace = FAST): Promise<Arena> {
  cleanUps.add(() => rival.remove());
  await rival.bringUp();
  const password = randomBytes(18).toString("hex");
  const primary = await makeLedger(rival.servers, password);
  const servers = new Servers(rival.servers, password, clock);
  await until(clock, `${nameOf(rival)}: three stream (first ${primary.name})`, () =>
    servers.areWhole(rival.mode),
  );
  const writers = new Writers({ servers: rival.servers, password, clock, pace });
  let isClosed = false;
  const close = async (): Promise<void> => {
    if (isClosed) return;
    isClosed = true;
    await writers.stop();
    await servers.close();
  };
  cleanUps.add(close);
  return { rival, servers, writers, password, close };
}

/** Resolves once the rival is at rest, and the writers have their connections. */
export async function prepareFor(scenario: Scenario, { rival, writers }: Arena, clock: Clock): Promise<void> {
  // The warm-up of a busy cluster lasts longer than that.
  if (!isBusy(scenario)) await clock.sleep(SETTLE_MS);
  await until(clock, `${nameOf(rival)} is at rest`, () => rival.isSettled(scenario));
  await writers.prepare(scenario === "deaf-primary" ? "ordinary" : "watchful");
  await clock.sleep(PREPARED_MS);
}

export async function until(clock: Clock, what: string, condition: () => Promise<boolean>): Promise<void> {
  const untilMs = clock.nowMs() + WAIT_MS_MAX;
  while (!(await condition())) {
    if (clock.nowMs() > untilMs) throw new Error(`not in ${WAIT_MS_MAX / 1000} s: ${what}`);
    await clock.sleep(20);
  }
}

/** @throws if not exactly one server takes writes. */
export async function primaryOf({ rival, servers }: Arena): Promise<RivalServer> {
  const primary = rival.servers[(await servers.primary()) ?? -1];
  if (primary === undefined) throw new Error("no server takes writes");
  return primary;
}

/** On whichever server takes it. */
export async function makeLedger(servers: readonly RivalServer[], password: string): Promise<RivalServer> {
  const refusals: unknown[] = [];
  for (const server of servers) {
    try {
      await createLedger(server, password);
      return server;
    } catch (error) {
      refusals.push(error);
    }
  }
  throw new AggregateError(refusals, "no server takes the writers' table");
}
