/** A rehearsal counts only if its restore point is part of the cluster's history. */
import { expect, test } from "bun:test";
import type { Operation } from "../../../../src/cluster/state.ts";
import { decideHostOperationUpdate } from "../../../../src/decision/backup/follow-host-operation.ts";
import { id, lsn, reign, timeline } from "../../../support/situation.ts";

const operation = { id: "op", kind: "rehearsal", memberId: id("m2"), phase: "checking" } as Operation;
const UNPROMOTED = reign({ lineage: null });

// Timeline 1 ends at 50.
test.each([
  ["on the present timeline", "succeeded", 2, 90, reign()],
  ["before a failover", "succeeded", 1, 50, reign()],
  ["that a failover has lost", "failed", 1, 51, reign()],
  ["that the appointed primary has", "succeeded", 1, 50, UNPROMOTED],
  ["that the appointed primary lacks", "failed", 1, 51, UNPROMOTED],
] as const)("a rehearsal to a point %s has %s", (_, status, line, at, present) => {
  const point = { timeline: timeline(line), lsn: lsn(at) };
  const step = decideHostOperationUpdate({
    operation,
    reign: present,
    backups: null,
    restore: null,
    rehearsal: {
      operationId: "op",
      backup: "b",
      backupAtMs: 1,
      point,
      phase: "succeeded",
      message: "checked",
    },
    seenForMs: 0,
    silentForMs: 0,
  });
  expect(step).toMatchObject({ kind: "finish-operation", status });
});

test.each([{ isProven: true }, {}] as const)("a supervisor's fault with %j is recorded so", (said) => {
  const found = { backup: "b", backupAtMs: 1, fault: "files" } as const;
  const point = { timeline: timeline(1), lsn: lsn(1) };
  const step = decideHostOperationUpdate({
    ...{
      operation,
      reign: reign(),
      backups: null,
      restore: null,
      seenForMs: 0,
      silentForMs: 0,
    },
    rehearsal: { operationId: "op", point, phase: "failed", message: "damaged", ...found, ...said },
  });
  expect(step).toHaveProperty("rehearsed", { ...found, ...said });
});
