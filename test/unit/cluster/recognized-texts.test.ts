/**
 * Some texts are written by one member or supervisor, and recognized by another, which may be of another release or read them from the
 * cluster state years later. They read like sentences, but they are formats: to show other words, translate them where they are printed.
 */
import { expect, test } from "bun:test";
import { KEPT_AS_IT_IS } from "../../../src/cluster/adopt/existing-data.ts";
import { completeMessage } from "../../../src/cluster/backup/backup.ts";
import { placeOfStanza } from "../../../src/cluster/backup/backup-tool.ts";
import { RESTORED_LOSS } from "../../../src/cluster/backup/restore.ts";
import { BY_PREFERRED_ZONE } from "../../../src/cluster/failover/placement.ts";
import { BY_WINDOW } from "../../../src/cluster/members/window.ts";
import { FROM_BACKUP } from "../../../src/cluster/replication/backup-clone.ts";
import { AWAITS_CHECKPOINT, AWAITS_FILE_LIST } from "../../../src/cluster/replication/copies.ts";
import { ENDS_AT_START } from "../../../src/cluster/status/start-failure.ts";

test.each([
  [RESTORED_LOSS, "the data was restored to an earlier time"],
  [completeMessage("b1", placeOfStanza("orders")), "b1 is complete in pgBackRest's stanza orders"],
  [BY_PREFERRED_ZONE, "preferred zone"],
  [BY_WINDOW, "maintenance window"],
  [FROM_BACKUP, "from backup "],
  [AWAITS_CHECKPOINT, "waiting for a checkpoint"],
  [AWAITS_FILE_LIST, "listing the source's files"],
  [ENDS_AT_START, "PostgreSQL ends at each start"],
  [KEPT_AS_IT_IS, "is kept as it is"],
])("'%s' is worded as release 0.5.0 writes and recognizes it", (present, released) => {
  expect(present).toBe(released);
});
