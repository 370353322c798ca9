/**
 * Some texts are written by one member or supervisor, and recognized by another, which may be of another release or read them from the
 * cluster state years later. They read like sentences, but they are formats: to show other words, translate them where they are printed.
 */
import { expect, test } from "bun:test";
import { DATA_UNCHANGED_PHRASE } from "../../../src/cluster/adopt/existing-data.ts";
import { backupCompletedMessage } from "../../../src/cluster/backup/backup.ts";
import { describeStanzaLocation } from "../../../src/cluster/backup/backup-tool.ts";
import { RESTORE_LOSS_TEXT } from "../../../src/cluster/backup/restore.ts";
import { FAILBACK_AUTHOR } from "../../../src/cluster/failover/placement.ts";
import { WINDOW_AUTHOR } from "../../../src/cluster/members/window.ts";
import { BACKUP_PHASE_PREFIX } from "../../../src/cluster/replication/backup-clone.ts";
import {
  PHASE_AWAITING_CHECKPOINT,
  PHASE_LISTING_FILES,
} from "../../../src/cluster/replication/copy-status.ts";
import { ACCEPTED_LOSS_TEXT } from "../../../src/cluster/safety/epoch-state.ts";
import { EXITS_AT_START_PREFIX } from "../../../src/cluster/status/start-failure.ts";

test.each([
  [RESTORE_LOSS_TEXT, "the data was restored to an earlier time"],
  [
    backupCompletedMessage("b1", describeStanzaLocation("orders")),
    "b1 is complete in pgBackRest's stanza orders",
  ],
  [FAILBACK_AUTHOR, "preferred zone"],
  [WINDOW_AUTHOR, "maintenance window"],
  [BACKUP_PHASE_PREFIX, "from backup "],
  [PHASE_AWAITING_CHECKPOINT, "waiting for a checkpoint"],
  [PHASE_LISTING_FILES, "listing the source's files"],
  [EXITS_AT_START_PREFIX, "PostgreSQL ends at each start"],
  [DATA_UNCHANGED_PHRASE, "is kept as it is"],
])("'%s' is worded as it is stored, and as the previous release recognizes it", (present, released) => {
  expect(present).toBe(released);
});

test("an accepted loss is worded as it is stored", () => {
  expect(ACCEPTED_LOSS_TEXT).toBe("an operator accepted the loss of commits that the new primary lacks");
});
