/** The cluster subscribes to a server outside, which is written to all the time. Every row arrives, also after a new copy. */
import { initdbOptions, USUAL_DATA } from "../data-shape.ts";
import { startPlainServer } from "../founding.ts";
import type { Host } from "../host.ts";
import { prepareHost } from "../joining.ts";
import { insist } from "../operator.ts";
import { action, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

const PASSWORD = "kept-nowhere-but-here";
const TABLE = "create table if not exists news (id serial primary key)";
const NAMES = ["inbox", "news"];
const SUM = "select count(*) || ' rows, sum ' || coalesce(sum(id), 0) from news where id <=";

async function publisher(world: World): Promise<Host> {
  const host = world.host("outside");
  if (host.isOn) return host;
  await prepareHost(world, host);
  await startPlainServer(host, {
    options: initdbOptions(USUAL_DATA, world.shape.major),
    settings: ["wal_level=logical", "shared_buffers=16MB"],
    rules: ["local all all peer", "host all all all scram-sha-256"],
  });
  const role = `create role reader login replication password '${PASSWORD}'`;
  await host.psql(
    [TABLE, role, "grant select on news to reader", "create publication news for table news"],
    "postgres",
  );
  const write = "echo 'insert into news default values \\watch 0.1' | psql -Xq -h /run/postgresql postgres";
  await host.succeed("sh", "-c", `(${write}) >/dev/null 2>&1 &`);
  return host;
}

/** As the manual has it for a new copy: drop the subscription, its slot if that stays, and the rows. */
async function drop(world: World): Promise<void> {
  await insist(world, ["subscription", "drop", ...NAMES], { isNeedless: /→ 3/ });
  await world.comesTrue("a subscription that is dropped is gone", async () =>
    (await world.onPrimary(["select count(*) from pg_subscription"])) === "0" ? null : "it is there",
  );
  await world.comesTrue("nothing uses the slot of a dropped subscription", async () => {
    const slots = "select pg_drop_replication_slot(slot_name) from pg_replication_slots";
    return (await world.host("outside").ask(slots, "postgres")) === null ? "it is in use" : null;
  });
}

async function emptyInbox(world: World): Promise<void> {
  await publisher(world);
  if ((await world.onPrimary(["select count(*) from pg_database where datname = 'inbox'"])) === "0")
    await insist(world, ["database", "set", "inbox"]);
  await world.onPrimary([TABLE, "truncate news"], "inbox");
}

const setWords = (world: World): readonly string[] => [
  ...["subscription", "set", ...NAMES, "--from", `${world.host("outside").link.address}:5432/postgres`],
  ...["--user", "reader", "--tls", "disable", "--stdin", "--publication", "news"],
];

/** With empty books. */
export const subject = (): Subject => {
  let isSet = false;
  /** Sets the subscription. Once it is there, it mostly stays: the troubles of later rounds are its test. */
  const subscribe = action({
    name: "subscribe",
    kind: "alone",
    weight: 3,
    choices: { "if-there": ["keep", "keep", "drop"] },
    async prepare(world) {
      if (!isSet) await emptyInbox(world);
    },
    async run(scene, chosen) {
      const { world } = scene;
      if (isSet && chosen["if-there"] === "keep") return;
      const words = isSet ? ["subscription", "drop", ...NAMES] : setWords(world);
      const { outcome } = await scene.operate(words, { input: PASSWORD });
      if (outcome === "refused") return;
      await scene.troubles;
      isSet = outcome === "done" && !isSet;
      if (!isSet) await drop(world);
    },
  });
  return {
    actions: [subscribe],
    async judge(world) {
      // The restored data may have any former subscription, paused. With `async` a failover loses rows that the publisher has let go.
      const isAnew = world.host("outside").isOn && (world.setBack !== null || (isSet && world.isLossTold));
      if (isAnew) {
        await drop(world);
        await emptyInbox(world);
        if (isSet) await insist(world, setWords(world), { input: PASSWORD });
      }
      if (!isSet) return;
      const outside = world.host("outside");
      const last = await outside.ask("select max(id) from news", "postgres");
      const wanted = await outside.ask(`${SUM} ${last}`, "postgres");
      await world.comesTrue("a subscription gets every row", async () => {
        const found = await (await world.primary()).ask(`${SUM} ${last}`, "inbox");
        return found === wanted ? null : `it has ${found}, the publisher ${wanted}`;
      });
    },
  };
};
