/** The loops of a member share one probe, and none ends the session of another. */
import { expect, test } from "bun:test";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { PostgresFarm } from "../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: slots are made during a checkpoint, and beside each other",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1");
      await Promise.all([
        m1.probe.checkpoint(WAIT_MS_MAX),
        ...["a", "b", "c"].map((name) =>
          m1.probe.changeSlot({ kind: "create", name, isReserving: true }, WAIT_MS_MAX),
        ),
      ]);
      expect(m1.sql("SELECT count(*) FROM pg_replication_slots")).toBe("3");
    } finally {
      await farm.remove();
    }
  },
);
