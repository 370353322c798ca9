import { expect, test } from "bun:test";
import { isBackupOfOtherCluster } from "../../../../src/cluster/backup/backup.ts";

test("a backup is another cluster's only if both system identifiers are known, and the cluster never had the backup's", () => {
  const state = { systemIdentifier: "2", formerSystems: ["1"] };
  const marks = ["1", "2", "3"].map((systemIdentifier) =>
    isBackupOfOtherCluster(state, { systemIdentifier }),
  );
  expect(marks).toEqual([false, false, true]);
  expect(isBackupOfOtherCluster(state, {})).toBe(false);
  expect(isBackupOfOtherCluster({ systemIdentifier: null }, { systemIdentifier: "3" })).toBe(false);
});
