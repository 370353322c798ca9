/** "Restore one table or database" in docs/guide/backups.md, with guacamole's own backups. */
import { setUpBackups } from "./runner/backup-steps.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { tellOneTable } from "./runner/one-table-steps.ts";

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => tellOneTable(part, setUpBackups));
