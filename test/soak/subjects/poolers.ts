/** Poolers: their clients notice no planned change, and whatever happens, each serves afterwards and leads to the primary. */
import { writeFileSync } from "node:fs";
import { within } from "../../../src/base/within.ts";
import { connect } from "../../faults/recorder.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { DATA_DIRECTORY, type Host } from "../host.ts";
import { fileOf } from "../joining.ts";
import { SAYS } from "../messages.ts";
import { guacamole, insist } from "../operator.ts";
import { ROLES, type Scene } from "../scene.ts";
import { hasPoolers } from "../shape.ts";
import { action, Finding, type Subject } from "../subject.ts";
import type { World } from "../world.ts";
import { LOGIN, POOLER_PORT } from "../writers.ts";

const ANSWER_MS_MAX = 10_000;

/** What PgBouncer itself says: a line for each row. Empty: it does not answer. */
async function show(host: Host, what: string): Promise<readonly string[]> {
  const place = `host=${DATA_DIRECTORY}.guacamole/pooler port=${POOLER_PORT} user=pgbouncer dbname=pgbouncer`;
  return (await host.run(["psql", "-XAtwc", `SHOW ${what}`, place], "", ANSWER_MS_MAX)).stdout.split("\n");
}

function untilServed(world: World): Promise<void> {
  const sinceMs = Date.now();
  return world.comesTrue("every pooler serves, and leads to the primary", async () => {
    const { name: primary } = await world.primary();
    const unserved = world.writers.pooled.find(
      ({ host, isReader, last }) =>
        world.poolers.includes(host) &&
        (last === null || last.sentMs < sinceMs || (!isReader && last.by !== primary)),
    );
    if (unserved === undefined) return null;
    const { host, isReader, last, errors } = unserved;
    return `the ${isReader ? "reader" : "writer"} of ${host.name} was last served by ${last?.by}; last error: ${errors.at(-1)?.message}`;
  });
}

/** @throws {Finding} if a client of a pooler gets an error, though nothing else happens in the round. */
async function unnoticed({ world, isCalm }: Scene, change: () => Promise<void>): Promise<void> {
  const sinceMs = Date.now();
  await change();
  if (!isCalm) return;
  await untilServed(world);
  const told = world.writers.pooled.flatMap(({ host, isReader, errors }) =>
    errors
      .filter(({ atMs }) => atMs >= sinceMs)
      .map(({ message }) => `the ${isReader ? "reader" : "writer"} of ${host.name}: ${message}`),
  );
  if (told.length > 0) throw new Finding("no client of a pooler notices a planned change", told.join("; "));
}

interface LongTransaction {
  readonly through: Host;
  readonly pid: number;
  readonly isOpen: () => Promise<boolean>;
}

/** One is open through a pooler while `use` runs. Nothing is done if a trouble keeps it from beginning. */
async function withLongTransaction(
  { world, cast, isCalm }: Scene,
  role: "primary" | "standby",
  use: (transaction: LongTransaction) => Promise<void>,
): Promise<void> {
  const through = world.hasPooler(cast[role]) ? cast[role] : world.poolers[0];
  if (through === undefined) return;
  const sql = connect({ name: through.name, host: through.link.address, port: POOLER_PORT }, LOGIN, 3);
  const ask = (text: string) =>
    within(sql.unsafe(text), ANSWER_MS_MAX, { clock: realClock, what: "an answer" });
  const identify = async () => (await ask("select pg_backend_pid() as pid, now()::text as began"))[0];
  try {
    const first = await ask("begin")
      .then(identify)
      .catch((error: unknown) => {
        if (isCalm) throw new Finding("a pooler serves", String(error));
      });
    if (first === undefined) return;
    const isOpen = () =>
      identify().then(
        (now) => Bun.deepEquals(now, first),
        () => false,
      );
    await use({ through, pid: first["pid"], isOpen });
  } finally {
    await sql.end({ timeout: 0 });
  }
}

const change = action({
  name: "pooled-change",
  kind: "alone",
  weight: 5,
  fits: hasPoolers,
  choices: { by: ["switchover", "restart", "member-restart", "maintenance"], host: ["primary", "standby"] },
  causes: ({ world, cast }, { by, host }) =>
    by === "switchover"
      ? [{ kind: "moves-primary" }]
      : [{ kind: "restarts", hosts: by === "restart" ? world.servers : [cast[host]] }],
  run: (scene, { by, host }) =>
    unnoticed(scene, async () => {
      const { name } = scene.cast[host];
      const words = {
        switchover: ["switchover"],
        restart: ["restart"],
        "member-restart": ["member", "restart", name],
        maintenance: ["maintenance", "on", name],
      };
      const { outcome } = await scene.operate(words[by]);
      if (by !== "maintenance" || outcome === "refused") return;
      await scene.troubles;
      await insist(scene.world, ["maintenance", "off", name], { isNeedless: SAYS.notStopped });
    }),
});

const holdUp = action({
  name: "long-transaction",
  kind: "alone",
  weight: 2,
  fits: hasPoolers,
  choices: { through: ["standby", "primary"], interrupt: ["no", "no", "yes"] },
  causes: () => [{ kind: "moves-primary" }],
  run: (scene, { through, interrupt }) =>
    unnoticed(scene, () =>
      withLongTransaction(scene, through, async ({ pid, isOpen }) => {
        const { world, cast, isCalm } = scene;
        if (interrupt === "yes") return void (await scene.operate(["switchover", "--interrupt"]));
        const { outcome, told } = await guacamole(world, ["switchover"]);
        if (!isCalm || outcome === "refused") return;
        const isKept = (await isOpen()) && (await world.primary()) === cast.primary;
        if (outcome === "done" || !told.includes(`pid ${pid} `) || !isKept)
          throw new Finding(
            "a long transaction fails a switchover, which names it and leaves the primary",
            `pid ${pid} ${isKept ? "goes on" : "has ended"}, after ${told}`,
          );
      }),
    ),
});

const killInPause = action({
  name: "kill-in-pause",
  kind: "alone",
  weight: 2,
  fits: hasPoolers,
  choices: { on: ["primary", "standby"], part: ["member", "supervisor"], transaction: ["stays", "ends"] },
  causes: () => [{ kind: "moves-primary" }],
  /** The long transaction makes the pause last until it is seen. */
  async run(scene, { on, part, transaction }) {
    const { world, cast } = scene;
    let switchover: Promise<unknown> = Promise.resolve();
    await withLongTransaction(scene, on, async ({ through }) => {
      let isOver = false;
      switchover = guacamole(world, ["switchover"], { on: cast.other }).finally(() => {
        isOver = true;
      });
      const kill = async (): Promise<void> => {
        while (!(await show(through, "STATE")).includes("paused|yes")) {
          if (isOver) return;
          await Bun.sleep(100);
        }
        world.say(`the pooler of ${through.name} is paused, and the ${part} of ${cast[on].name} is killed`);
        cast[on].signal(part, "SIGKILL");
      };
      await Promise.race([kill(), switchover]);
      if (transaction === "stays") await switchover;
    });
    await switchover;
  },
});

const set = action({
  name: "pooler-set",
  kind: "operator",
  fits: hasPoolers,
  choices: { "pool-size": ["5", "10", "15"], "pause-timeout": ["3s", "2s", "5s"] },
  run: (scene, chosen) =>
    unnoticed(scene, async () => {
      const options = Object.entries(chosen).map(([name, value]) => `--${name}=${value}`);
      const answer = await scene.operate(["pooler", "set", ...options]);
      await scene.ifDone(answer, "a pool size that is set is in force", async () => {
        for (const host of scene.world.poolers) {
          // The budget may allow less.
          const row = (await show(host, "CONFIG")).find((each) => each.startsWith("default_pool_size|"));
          if (!(Number(row?.split("|")[1]) <= Number(chosen["pool-size"]))) return `${host.name} has ${row}`;
        }
        return null;
      });
    }),
});

const section = action({
  name: "pooler-section",
  kind: "alone",
  fits: hasPoolers,
  choices: { on: ["standby", "primary"] },
  causes: () => [{ kind: "ends-pooled" }],
  /** Adds it where it was removed, or else removes it. */
  async run({ world, cast, troubles }, { on }) {
    await troubles;
    const host = world.servers.find((each) => world.unpooled.has(each)) ?? cast[on];
    if (!world.unpooled.delete(host)) world.unpooled.add(host);
    world.say(`[pooler] is ${world.hasPooler(host) ? "added" : "removed"} on ${host.name}`);
    writeFileSync(host.path("/etc/guacamole/guacamole.toml"), fileOf(world, host));
    host.signal("member", "SIGTERM");
  },
});

const trouble = action({
  name: "pooler-trouble",
  kind: "trouble",
  weight: 3,
  fits: hasPoolers,
  // After ten seconds its supervisor replaces it.
  choices: { on: ROLES, frozen: ["no", "no", "3", "14"] },
  causes: (_, { frozen }) => (frozen === "3" ? [] : [{ kind: "ends-pooled" }]),
  async run({ cast }, { on, frozen }) {
    cast[on].signal("pooler", frozen === "no" ? "SIGKILL" : "SIGSTOP");
    if (frozen === "no") return;
    await Bun.sleep(Number(frozen) * 1000);
    cast[on].signal("pooler", "SIGCONT");
  },
});

async function judge(world: World): Promise<void> {
  if (!hasPoolers(world.shape)) return;
  await world.comesTrue(
    "a host runs one PgBouncer if its file has [pooler], and status says so",
    async () => {
      const { members } = await world.status();
      const flaws = world.servers.flatMap((host) => {
        const state = members.find(({ name }) => name === host.name)?.pooler?.state ?? "none";
        const seen = `${host.signal("pooler", "SIGCONT")} ${state}`;
        return seen === (world.hasPooler(host) ? "1 serving" : "0 none") ? [] : [`${host.name}: ${seen}`];
      });
      return flaws.length === 0 ? null : flaws.join(", ");
    },
  );
  await untilServed(world);
}

/** With empty books. */
export const subject = (): Subject => ({
  actions: [change, holdUp, killInPause, set, section, trouble],
  judge,
});
