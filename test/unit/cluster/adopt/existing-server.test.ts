import { describe, expect, test } from "bun:test";
import { planAdoption as plan } from "../../../../src/cluster/adopt/plan.ts";
import { EXISTING, setting } from "../../../support/adopt/host-facts.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";
import { wording } from "../../../support/wording/wording.ts";

const planTakeover = (...hosts: Parameters<typeof takeoverOf>) => plan(takeoverOf(...hosts));

describe("a PostgreSQL that ran before guacamole", () => {
  test("has its standbys named, since they are left to people", () => {
    const server = {
      ...EXISTING,
      standbys: [{ name: "db2", address: "10.0.0.9", state: "streaming" }],
    };
    const { toDo } = planTakeover(server);
    expect(toDo).toHaveLength(1);
    expect(toDo.join()).toContain("db2");
  });

  test("is refused where it could not become a primary with standbys, with the way out", () => {
    const minimal = { ...EXISTING, settings: [setting("wal_level", "minimal")] };
    expect(planTakeover(minimal).obstacles.join()).toContain(wording("set-it-to-replica"));
    expect(planTakeover({ ...EXISTING, isStandby: true }).obstacles.join()).toContain(
      wording("its-primary-instead"),
    );
    expect(planTakeover({ ...EXISTING, hasSuperuser: false }).obstacles.join()).toContain(
      "CREATE ROLE postgres",
    );
  });
});
