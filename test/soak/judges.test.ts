/** The soak's judges see faults that are planted. */
import { describe, expect, test } from "bun:test";
import { failureOf } from "./failure-of.ts";
import { RULES } from "./judges/access.ts";
import { guacamole } from "./operator.ts";
import type { Scene } from "./scene.ts";
import { action } from "./subject.ts";
import { LEAKED_PASSWORD } from "./subjects/withdrawals.ts";
import { whyNoSoak } from "./world.ts";

const refusal = whyNoSoak();

type Plant = (scene: Scene) => Promise<unknown>;

const sql =
  (statement: string): Plant =>
  ({ world }) =>
    world.onPrimary([statement]);
const onStandby =
  (command: string): Plant =>
  ({ world, cast }) =>
    guacamole(world, ["member", command, cast.standby.name]);
const withoutRule =
  (rule: (typeof RULES)[number]): Plant =>
  ({ world }) =>
    guacamole(world, ["hba", "remove", String(RULES.indexOf(rule) + 1)]);
const setIndex = (isReady: boolean): string =>
  `update pg_index set indisready = ${isReady} where indrelid = 'ledger'::regclass`;

describe.skipIf(refusal !== null)(`the soak${refusal === null ? "" : ` (${refusal})`}`, () => {
  test.each<[string, Plant]>([
    ["no acknowledged commit is lost", sql("delete from ledger where id = (select max(id) - 5 from ledger)")],
    [
      "pg_amcheck finds nothing",
      sql(`${setIndex(false)}; insert into ledger values (-1); ${setIndex(true)}`),
    ],
    ["'writable' means that commits are acknowledged", sql("revoke all on ledger from ledger")],
    ["a role that the rules reject is refused", withoutRule("host all former all reject")],
    ["a client without TLS is refused", withoutRule("hostnossl all all all reject")],
    ["each failover has a cause", ({ world }) => guacamole(world, ["switchover"])],
    ["each restart has a cause", onStandby("restart")],
    ["each clone has a cause", onStandby("reinit")],
    [
      "each ended session has a cause",
      sql("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'ledger'"),
    ],
    ["the cluster is whole again without a person: plain PostgreSQL opens", onStandby("stop")],
  ])("sees a planted fault: %s", async (promise, plant) => {
    const planting = action({
      name: "plant",
      kind: "trouble",
      choices: {},
      run: async (scene) => void (await plant(scene)),
    });
    const script = "cluster major=18 archive=no logical=no\nround\n0 plant";
    expect(await failureOf(script, { actions: [planting] })).toStartWith(promise);
  });

  test("sees a planted fault: a withdrawn password works again", async () => {
    const planting = action({
      name: "plant",
      kind: "trouble",
      choices: {},
      async run({ world }) {
        await guacamole(world, ["role", "password", "leaver1", "--stdin"], { input: LEAKED_PASSWORD });
      },
    });
    const script = "cluster major=18 archive=no logical=no\nround\n0 withdraw by=password\nround\n0 plant";
    expect(await failureOf(script, { actions: [planting] })).toStartWith(
      "a withdrawn credential stays refused",
    );
  });
});
