/** The routes of declared databases. `declared-routes.ts` builds them from the description in this file. */
import { OPEN_DATABASES } from "../../cluster/roles/calls.ts";
import type { DatabaseSpec } from "../../cluster/roles/declared.ts";
import { askPrimary } from "../http/ask-primary.ts";
import {
  type DatabaseDocument,
  DatabaseRequestSchema,
  DatabaseSchema,
  DatabasesRequestSchema,
  DatabasesSchema,
} from "./database-documents.ts";
import { requestedDatabases } from "./database-requests.ts";
import { type DeclaredKind, type DescribeContext, declaredRoutes } from "./declared-routes.ts";
import type { DeclarationState } from "./declared-state.ts";
import { describeDatabaseSpec } from "./describe-declared.ts";

const SCHEMAS = {
  request: DatabaseRequestSchema,
  manyRequest: DatabasesRequestSchema,
  one: DatabaseSchema,
  many: DatabasesSchema,
};

const DATABASES: DeclaredKind<"databases", typeof SCHEMAS> = {
  noun: "database",
  key: "databases",
  example: "sales",
  schemas: SCHEMAS,
  texts: {
    list: [
      "List the managed databases, and whether the primary has applied their settings",
      "Databases that are not managed appear only in `open`, and are never changed.",
    ],
    patchMany: [
      "Change several managed databases at once",
      "The fields that are sent replace their previous values, and maps are merged entry by entry. Null stops managing a database.",
    ],
    putMany: [
      "Manage exactly these databases",
      "Databases that are missing from the request are no longer managed, and stay as they are on the server.",
    ],
    show: [
      "Show a managed database, and whether the primary has applied its settings",
      "A dropped database still answers 200, with `wish.state: absent`, and with `state: in-force` once it is gone. It answers 404 after a `DELETE` without `drop`.",
    ],
    put: [
      "Manage a database, replacing its settings in the spec",
      "The database is created if it is missing, and is then closed to other roles. What is not in the spec stays as it is on the server.",
    ],
    patch: [
      "Change a managed database",
      "A database that does not exist is created, so check the name. The fields that are sent replace their previous values, and maps are merged entry by entry. The databases postgres and template1, and extensions that are not trusted, need the scope `admin`.",
    ],
    delete: [
      "Stop managing a database, or drop it",
      "Without `drop` the database stays as it is on the server. A drop ends only the idle connections of poolers: it waits until nobody else is connected, and its `reason` says so. With `drop`, 200 means that the drop is recorded. Poll the database until `state` is `in-force`, and only then send `DELETE` without `drop` to remove it from the spec: any earlier, that cancels the drop.",
    ],
  },
  dropDescription:
    "The text `true` drops the database with everything in it, once nobody is connected: the spec then lists it as absent",
  specsOf: requestedDatabases,
  describe: describeDatabase,
  async readMore({ ports, snapshot }) {
    const answer = await askPrimary(ports, snapshot, OPEN_DATABASES, { withUsers: false });
    return { open: answer.ok ? answer.value.map(({ name }) => name) : null };
  },
};

export const databaseRoutes = declaredRoutes(DATABASES);

function describeDatabase(
  name: string,
  spec: DatabaseSpec,
  state: DeclarationState,
  view: DescribeContext,
): DatabaseDocument {
  const wish = { state: "present" as const, ...describeDatabaseSpec(spec, view.hides) };
  return { name, ...state, generation: spec.since, wish };
}
