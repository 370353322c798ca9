/** Sends one member a million health checks and 50,000 scrapes, and reads its memory at rest after each tenth. */
import { readdirSync } from "node:fs";
import { sum } from "../measured.ts";
import { say } from "../program.ts";
import { table } from "../publish.ts";
import { memoryOf } from "../resources.ts";
import type { LoneMember, ProcessKind } from "./lone-member.ts";

/** The requests of one tenth. HAProxy opens a new TLS connection for each check, which costs too much for all of them. */
const TENTH = { keptChecks: 98_000, freshChecks: 2_000, scrapes: 5_000 };
const CLIENTS = 8;
const CHECKED_PATHS = ["/primary", "/leader", "/replica"];
/** A heap grows between its collections, so the least of several readings counts. */
const REST_SECONDS = 20;

export interface MemoryAtRest {
  readonly memberMb: number;
  readonly supervisorMb: number;
  readonly descriptors: number;
}

/** @returns a reading before the first request, and one after each tenth. */
export async function measureLeak(member: LoneMember): Promise<readonly MemoryAtRest[]> {
  await member.form();
  await member.command("init");
  const readings = [await memoryAtRest(member)];
  for (let tenth = 1; tenth <= 10; tenth++) {
    await Promise.all(Array.from({ length: CLIENTS }, () => sendShare(member)));
    readings.push(await memoryAtRest(member));
    say(`bench: after ${tenth} tenths: ${JSON.stringify(readings.at(-1))}`);
  }
  return readings;
}

async function sendShare(member: LoneMember): Promise<void> {
  const kept = member.connection();
  const check = async (connection: typeof kept, index: number): Promise<void> => {
    const path = CHECKED_PATHS[index % CHECKED_PATHS.length] ?? "";
    const { status } = await connection.ask("OPTIONS", path, {}, null);
    if (status !== 200 && status !== 503) throw new Error(`${path} answers ${status}`);
  };
  for (let index = 0; index < TENTH.keptChecks / CLIENTS; index++) await check(kept, index);
  for (let index = 0; index < TENTH.scrapes / CLIENTS; index++) {
    const { status } = await kept.ask("GET", "/metrics", member.authorization, null);
    if (status !== 200) throw new Error(`/metrics answers ${status}`);
  }
  kept.close();
  for (let index = 0; index < TENTH.freshChecks / CLIENTS; index++) {
    const fresh = member.connection();
    await check(fresh, index);
    fresh.close();
  }
}

async function memoryAtRest(member: LoneMember): Promise<MemoryAtRest> {
  const processes = member.processes();
  const megabytesOf = (wanted: ProcessKind): number =>
    sum(processes.filter(({ kind }) => kind === wanted).map(({ pid }) => memoryOf(pid).anonymousMb));
  let [memberMb, supervisorMb] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY];
  for (let second = 0; second < REST_SECONDS; second++) {
    await Bun.sleep(1_000);
    memberMb = Math.min(memberMb, megabytesOf("member"));
    supervisorMb = Math.min(supervisorMb, megabytesOf("supervisor"));
  }
  return { memberMb, supervisorMb, descriptors: readdirSync(`/proc/${member.pid}/fd`).length };
}

export function leakTable(readings: readonly MemoryAtRest[]): string {
  return table(
    ["share of the requests sent", "member's memory", "supervisor's memory", "member's open files"],
    readings.map(({ memberMb, supervisorMb, descriptors }, tenth) => [
      `${10 * tenth} %`,
      `${memberMb.toFixed(0)} MB`,
      `${supervisorMb.toFixed(0)} MB`,
      String(descriptors),
    ]),
  );
}
