import { PGBACKREST } from "../../support/backup/backup-tools.ts";
import { describeLostWal } from "../../support/backup/lost-wal-story.ts";

describeLostWal(PGBACKREST);
