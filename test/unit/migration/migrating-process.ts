/** Migrates the store that its argument names, in a process of its own. To be killed. */
import { defined } from "../../../src/base/assert.ts";
import { migrateStore } from "../../../src/migration/migrate-store.ts";
import { inspectStore } from "../../../src/store/recover.ts";

const path = defined(process.argv[2], "a store is named");
migrateStore(path, defined(inspectStore(path).state, "it has a state"), { id: "migration", atMs: 2_000 });
