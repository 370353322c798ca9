/** What applications do while everything else happens: each kind of `test/support/load` is an action. */
import type { Kind } from "../../support/load/kind.ts";
import { KINDS, runLoad } from "../../support/load/load.ts";
import { REMAINS, USERS } from "../../support/load/schema.ts";
import type { Server } from "../../support/load/session.ts";
import { SeededRandom } from "../../support/seeded-random.ts";
import type { Host } from "../host.ts";
import { insist } from "../operator.ts";
import type { Scene } from "../scene.ts";
import type { Action, Subject } from "../subject.ts";
import type { World } from "../world.ts";
import { LOGIN, POOLER_PORT } from "../writers.ts";

/** The least that a load lasts, and the most that it holds anything at a time: on both sides of the patience. */
const SECONDS = ["4", "4", "8", "12", "15"];
const SEEDS = Array.from({ length: 9 }, (_, at) => String(at + 1));
/** These meet most of a manager's mechanisms. */
const WEIGHTS: Readonly<Record<string, number>> = {
  "catalog-rebuild": 4,
  savepoints: 3,
  "wal-consumers": 2,
  "standby-query": 2,
  "bulk-copy": 2,
  storm: 2,
};

const serversOf = (hosts: readonly Host[], port: number): readonly Server[] =>
  hosts.filter(({ isOn }) => isOn).map(({ name, link }) => ({ name, host: link.address, port }));

/** The cluster's rules admit no physical replication. */
async function admitConsumers(world: World): Promise<void> {
  const rules = `select count(*) from pg_hba_file_rules where '${USERS.consumer}' = any(user_name)`;
  if ((await world.onPrimary([rules])) !== "0") return;
  const rule = ["hostssl", "replication", USERS.consumer, "all", "scram-sha-256"];
  await insist(world, ["hba", "add", ...rule, "--name", "consumers", "--at", "1"]);
}

async function run(kind: Kind, scene: Scene, chosen: Readonly<Record<string, string>>): Promise<void> {
  const { world } = scene;
  const holdMs = Number(chosen["seconds"]) * 1000;
  const isPooled = chosen["via"] === "pooler" && world.poolers.length > 0;
  const hindrance = Number(kind.hinders === true && !isPooled);
  world.writers.hindrances += hindrance;
  try {
    const { turns, errors, lastError } = await runLoad(kind, chosen, {
      database: LOGIN.database,
      servers: () =>
        serversOf(
          world.servers.filter((host) => world.writers.isOffered(host)),
          5432,
        ),
      poolers: () => (isPooled ? serversOf(world.poolers, POOLER_PORT) : null),
      hasLogicalWal: world.shape.logical === "yes",
      random: new SeededRandom(Number(chosen["seed"])),
      holdMs,
      end: Promise.all([scene.others, Bun.sleep(holdMs)]),
      mustSucceed: scene.hasOnlyLoads,
      onEnded: (server, why) =>
        world.ended.push({
          // A session that holds up a standby's replay or login is ended when commits or a promotion need that standby.
          host:
            server === null || chosen["conflict"] === "yes" || kind.name === "catalog-rebuild"
              ? null
              : world.host(server.name),
          what: `load-${kind.name}: ${why}`,
        }),
    });
    world.say(
      `load-${kind.name}: ${turns} done, ${errors} failed${lastError === null ? "" : `; ${lastError}`}`,
    );
  } finally {
    world.writers.hindrances -= hindrance;
  }
}

function actionOf(kind: Kind, onRun: () => void): Action {
  return {
    name: `load-${kind.name}`,
    kind: "load",
    weight: WEIGHTS[kind.name] ?? 1,
    choices: {
      ...kind.choices,
      // In a cluster without poolers `pooler` is direct, too.
      ...(kind.isPoolable === true && { via: ["direct", "pooler"] }),
      seconds: SECONDS,
      seed: SEEDS,
    },
    fits: (shape) => kind.needs !== "two-phase" || shape["two-phase"] === "yes",
    ...(kind.needs === "replication" && { prepare: admitConsumers }),
    run(scene, chosen) {
      onRun();
      return run(kind, scene, chosen);
    },
  };
}

/** With empty books. */
export const subject = (): Subject => {
  let hasRun = false;
  const onRun = (): void => {
    hasRun = true;
  };
  return {
    actions: KINDS.map((kind) => actionOf(kind, onRun)),
    /** After rounds without a load too: a restore brings back the remains of earlier ones. */
    async judge(world) {
      if (!hasRun) return;
      await world.comesTrue("the remains of loads can be removed", async () => {
        const primary = await world.primary();
        const remains = await primary.ask(REMAINS);
        if (remains === null) return `${primary.name} does not answer`;
        if (remains === "") return null;
        const { exitCode, stderr } = await primary.psql(remains.split("\n"));
        return exitCode === 0 ? null : stderr;
      });
    },
  };
};
