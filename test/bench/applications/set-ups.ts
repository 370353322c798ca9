/** A new cluster with its probe, and all that applications need to reach it on one path. */
import { randomInt } from "node:crypto";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LocalHaproxy } from "../../support/applications/local-haproxy.ts";
import {
  type Path,
  type Printed,
  printedFor,
  usesHaproxy,
  usesPoolers,
  writeHaproxyConfig,
} from "../../support/applications/printed.ts";
import type { Stack } from "../../support/applications/stacks.ts";
import { pgBouncerProgram } from "../../support/pooler/pgbouncer.ts";
import { testedBinary } from "../../support/tested-binary.ts";
import type { CleanUps } from "../clean-ups.ts";
import { type Arena, openArena, primaryOf, until } from "../failover/arena.ts";
import type { Rival, RivalServer } from "../failover/rival.ts";
import { PORT, type RivalOptions } from "../failover/rivals/common-ground.ts";
import { GuacamoleServers } from "../failover/rivals/guacamole.ts";
import { PatroniServers } from "../failover/rivals/patroni.ts";
import type { PatroniInstallation } from "../failover/rivals/patroni-installations.ts";
import { haproxyFile } from "../failover/rivals/patroni-poolers.ts";
import { SLOW } from "../failover/writers.ts";
import { secured } from "../load/secured.ts";
import { connectAsTenant, createOrders, createTenant, createTenantWithSql, TENANT } from "./tenant.ts";

export interface SetUp {
  /** Its writers are the probe: they reach each server directly, over connections that are open before the failure. */
  readonly arena: Arena;
  /** A stack that cannot take the path is absent. */
  readonly settings: ReadonlyMap<Stack, Printed>;
  readonly haproxy: LocalHaproxy | null;
}

export interface Ground {
  readonly common: RivalOptions;
  readonly cleanUps: CleanUps;
}

/** These end half-open and half-closed sessions, as in the file that `guacamole haproxy` prints. */
export const PROMPT_ENDS = ["option abortonclose", "timeout server-fin 1s"];

/** The first host has the primary. There are poolers only if the path uses them. */
export async function setUpGuacamole(path: Path, stacks: readonly Stack[], ground: Ground): Promise<SetUp> {
  const rival = new GuacamoleServers({
    ...ground.common,
    tuning: "default",
    binary: testedBinary(),
    integer: (min, max) => randomInt(min, max + 1),
    logsDirectory: ground.common.logsDirectory ?? null,
    ...(usesPoolers(path) && { pgbouncer: pgBouncerProgram() }),
  });
  const arena = await openWithOrders(rival, ground, (_, password) =>
    createTenant(rival.configPath, password),
  );
  for (const pooler of usesPoolers(path) ? rival.poolers : [])
    await until(ground.common.clock, `the pooler of ${pooler.name} serves`, () => serves(pooler, arena));
  const asked = { configPath: rival.configPath, ...TENANT };
  const settings = new Map<Stack, Printed>();
  for (const stack of stacks) {
    const printed = await printedFor(stack, path, asked);
    if (printed !== null) settings.set(stack, printed);
  }
  if (!usesHaproxy(path)) return { arena, settings, haproxy: null };
  const file = join(makeDirectory(ground), "haproxy.cfg");
  await writeHaproxyConfig(file, rival.configPath);
  return { arena, settings, haproxy: startHaproxy(file, ground) };
}

/**
 * Patroni with its shortest timeouts, TLS and SCRAM, behind HAProxy on the applications' host.
 *
 * @param ours what `dsn` printed for HAProxy before the servers. The applications get the same, with this cluster's CA.
 */
export async function setUpPatroni(
  installation: PatroniInstallation,
  ours: SetUp["settings"],
  ground: Ground,
): Promise<SetUp> {
  const directory = makeDirectory(ground);
  const parameters = secured(directory);
  const rival = new PatroniServers("tight", { ...ground.common, parameters }, installation);
  const arena = await openWithOrders(rival, ground, createTenantWithSql);
  const ca = readFileSync(parameters.ssl_cert_file, "utf8");
  const settings = new Map([...ours].map(([stack, printed]) => [stack, { ...printed, ca }]));
  const file = join(directory, "haproxy.cfg");
  writeFileSync(file, haproxyFile(rival.servers, PORT, PROMPT_ENDS));
  return { arena, settings, haproxy: startHaproxy(file, ground) };
}

async function openWithOrders(
  rival: Rival,
  { common, cleanUps }: Ground,
  addTenant: (primary: RivalServer, password: string) => Promise<void>,
): Promise<Arena> {
  const arena = await openArena(rival, cleanUps, common.clock, SLOW);
  const primary = await primaryOf(arena);
  await addTenant(primary, arena.password);
  await createOrders(primary, arena.password);
  arena.writers.start();
  return arena;
}

async function serves(pooler: RivalServer, { password }: Arena): Promise<boolean> {
  const sql = connectAsTenant(pooler, password);
  const [answer] = await Promise.allSettled([sql`select 1`]);
  await sql.end({ timeout: 0 });
  return answer.status === "fulfilled";
}

function startHaproxy(file: string, { cleanUps }: Ground): LocalHaproxy {
  const haproxy = new LocalHaproxy(file);
  cleanUps.add(() => haproxy.remove());
  return haproxy;
}

function makeDirectory({ cleanUps }: Ground): string {
  const directory = mkdtempSync(join(tmpdir(), "guacamole-bench-applications-"));
  chmodSync(directory, 0o755);
  cleanUps.add(async () => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
