import { describe, expect, test } from "bun:test";
import { planTakeover as plan } from "../../../src/cluster/takeover/plan.ts";
import { EXISTING, setting } from "../../support/host-facts.ts";
import { takeoverOf } from "../../support/takeover.ts";

const planTakeover = (...hosts: Parameters<typeof takeoverOf>) => plan(takeoverOf(...hosts));

describe("a PostgreSQL that ran before guacamole", () => {
  test("has its standbys and slots named, since they are left to people", () => {
    const server = {
      ...EXISTING,
      standbys: [{ name: "db2", address: "10.0.0.9", state: "streaming" }],
      slots: [{ name: "debezium", isLogical: true, usedBy: null }],
    };
    const { toDo } = planTakeover(server);
    expect(toDo).toHaveLength(2);
    expect(toDo.join()).toMatch(/db2.*debezium/);
  });

  test("has only those slots dropped that a member's standby uses for certain", () => {
    const users = { m2: "10.0.0.2", m3: "10.0.0.3", barman: "10.0.0.3" };
    const standbys = Object.entries(users).map(([name, address]) => ({ name, address, state: "streaming" }));
    const slots = [...Object.keys(users), null].map((usedBy) => ({
      name: usedBy ?? "idle",
      isLogical: false,
      usedBy,
    }));
    const [drop, ...kept] = planTakeover({ ...EXISTING, standbys, slots }, [{}, {}]).toDo;
    expect(drop).toEndWith("Afterwards: SELECT pg_drop_replication_slot('m2')");
    expect(kept.map((line) => /'guacamole slot add (\w+)'/.exec(line)?.[1])).toEqual([
      "m3",
      "barman",
      "idle",
    ]);
  });

  test("is refused where it could not become a primary with standbys, with the way out", () => {
    const minimal = { ...EXISTING, settings: [setting("wal_level", "minimal")] };
    expect(planTakeover(minimal).obstacles.join()).toContain("Set it to replica");
    expect(planTakeover({ ...EXISTING, isStandby: true }).obstacles.join()).toContain("its primary instead");
    expect(planTakeover({ ...EXISTING, hasSuperuser: false }).obstacles.join()).toContain(
      "CREATE ROLE postgres",
    );
  });
});
