/** Publications, subscriptions and consumers of logical replication (`roadmap/0019-logical-replication.md`). */
import type { Static } from "@sinclair/typebox";
import { Elysia, t } from "elysia";
import type { Result } from "../../base/result.ts";
import { REPLICATION_REPORT } from "../../cluster/replication/calls.ts";
import type { ReplicationReport, SubscriptionState } from "../../cluster/replication/logical-replication.ts";
import { heldSubscriptions, isAmong } from "../../cluster/replication/paused-subscriptions.ts";
import type { DeclaredProblem, DeclaredReport } from "../../cluster/roles/catalog.ts";
import { type DatabaseSpec, databaseSpecOf, declaredLogicalSlots } from "../../cluster/roles/declared.ts";
import { type ClusterSnapshot, isUnreachable, readSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute, type RequestCaller } from "../http/route-context.ts";
import { specChangeHeaders } from "../http/spec-version.ts";
import type { DatabaseRequest } from "../roles/database-documents.ts";
import { requestedDatabases } from "../roles/database-requests.ts";
import { declare } from "../roles/declare.ts";
import { askReport, type ItemState } from "../roles/declared-state.ts";
import { describeDatabaseSpec } from "../roles/describe-declared.ts";
import { describeConsumers } from "./describe-consumers.ts";
import { pausedSubscriptions, whyPaused } from "./describe-paused.ts";
import { subscriptionTroubles } from "./describe-subscriptions.ts";
import {
  ConsumerSchema,
  LogicalSlotRequestSchema,
  LogicalSlotSchema,
  type PublicationDocument,
  PublicationRequestSchema,
  PublicationSchema,
  type SubscriptionDocument,
  SubscriptionRequestSchema,
  SubscriptionSchema,
} from "./logical-documents.ts";

type Field = "publications" | "subscriptions" | "logicalSlots";

const NOUNS: Readonly<Record<Field, string>> = {
  publications: "publication",
  subscriptions: "subscription",
  logicalSlots: "logical slot",
};

const params = t.Object({
  database: t.String({ minLength: 1, maxLength: 200, examples: ["sales"] }),
  name: t.String({ minLength: 1, maxLength: 200, examples: ["orders"] }),
});

export function logicalRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .use(publicationRoutes(ports))
    .use(subscriptionRoutes(ports))
    .use(consumerRoutes(ports));
}

function publicationRoutes(ports: ApiPorts) {
  const path = "/v1/replication/publications";
  const one = (snapshot: ClusterSnapshot, place: Place) =>
    describeEntries(ports, snapshot, "publications").then((all) => requireEntry(all, "publications", place));
  return new Elysia({ normalize: false })
    .get(
      path,
      async ({ query }) => describeEntries(ports, await readSnapshotWith(ports, query), "publications"),
      {
        query: consistencyQuery,
        response: { 200: t.Array(PublicationSchema) },
        detail: describeRoute("viewer", "replication", "List the declared publications"),
      },
    )
    .get(
      `${path}/:database/:name`,
      async ({ params: place, query }) => one(await readSnapshotWith(ports, query), place),
      {
        params,
        query: consistencyQuery,
        response: { 200: PublicationSchema },
        detail: describeRoute("viewer", "replication", "Show a declared publication"),
      },
    )
    .put(
      `${path}/:database/:name`,
      async ({ params: place, body, request, headers }) => {
        await change(ports, callerOf(request), headers, "publications", place, body);
        return one(readSnapshot(ports), place);
      },
      {
        params,
        body: PublicationRequestSchema,
        headers: specChangeHeaders,
        response: { 200: PublicationSchema },
        detail: describeRoute(
          "access",
          "replication",
          "Create or change a publication",
          "The request replaces what the publication contained. Other servers can subscribe to it.",
        ),
      },
    )
    .delete(
      `${path}/:database/:name`,
      async ({ params: place, request, headers }) => {
        await change(ports, callerOf(request), headers, "publications", place, null);
        return describeEntries(ports, readSnapshot(ports), "publications");
      },
      {
        params,
        headers: specChangeHeaders,
        response: { 200: t.Array(PublicationSchema) },
        detail: describeRoute("access", "replication", "Drop a publication, and keep it dropped"),
      },
    );
}

function subscriptionRoutes(ports: ApiPorts) {
  const path = "/v1/replication/subscriptions";
  const all = async (snapshot: ClusterSnapshot): Promise<SubscriptionDocument[]> => {
    const [entries, report] = await Promise.all([
      describeEntries(ports, snapshot, "subscriptions"),
      askReplication(ports, snapshot),
    ]);
    const held = heldSubscriptions(snapshot.state.restorePause, pausedSubscriptions(snapshot));
    const stalls = subscriptionTroubles(snapshot).filter(({ kind }) => kind === "stalled");
    return entries.map((entry) => {
      const now = report?.ok === true ? stateOf(report.value, entry) : undefined;
      const silence = report?.ok === false ? `Its present state is unknown: ${report.error}.` : null;
      const stall = stalls.find((each) => isAmong([each], entry))?.detail;
      const stalled = stall === undefined ? null : `It makes no progress: ${stall}.`;
      const shown = {
        ...entry,
        reason: entry.reason ?? stalled ?? silence,
        now: now === undefined ? null : { ...now, ...(stall === undefined ? {} : { stall }) },
      } as SubscriptionDocument;
      if (!isAmong(held, entry)) return shown;
      const reason = `${whyPaused(snapshot, entry)} ${shown.reason ?? ""}`.trim();
      return { ...shown, reason, isPausedByRestore: true };
    });
  };
  const one = async (snapshot: ClusterSnapshot, place: Place) =>
    requireEntry(await all(snapshot), "subscriptions", place);
  return new Elysia({ normalize: false })
    .get(path, async ({ query }) => all(await readSnapshotWith(ports, query)), {
      query: consistencyQuery,
      response: { 200: t.Array(SubscriptionSchema) },
      detail: describeRoute(
        "viewer",
        "replication",
        "List the declared subscriptions, with their state, lag and conflicts",
      ),
    })
    .get(
      `${path}/:database/:name`,
      async ({ params: place, query }) => one(await readSnapshotWith(ports, query), place),
      {
        params,
        query: consistencyQuery,
        response: { 200: SubscriptionSchema },
        detail: describeRoute("viewer", "replication", "Show a declared subscription"),
      },
    )
    .put(
      `${path}/:database/:name`,
      async ({ params: place, body, request, headers }) => {
        await change(ports, callerOf(request), headers, "subscriptions", place, body);
        return one(readSnapshot(ports), place);
      },
      {
        params,
        body: SubscriptionRequestSchema,
        headers: specChangeHeaders,
        response: { 200: SubscriptionSchema },
        detail: describeRoute(
          "admin",
          "replication",
          "Create or change a subscription",
          "Copies the tables of the publisher's publications, and then every change. The tables must exist here; if one does not fit, `reason` says which, and nothing is created. Without `password` the present one stays.",
        ),
      },
    )
    .post(
      `${path}/:database/:name/resume`,
      async ({ params: place, request, headers }) => {
        await resume(ports, callerOf(request), headers, place);
        return one(readSnapshot(ports), place);
      },
      {
        params,
        headers: specChangeHeaders,
        response: { 200: SubscriptionSchema },
        detail: describeRoute(
          "admin",
          "replication",
          "Resume a subscription that a restore has paused",
          "What the publisher sent between the restored moment and the restore stays missing. For a new copy, drop the subscription, empty its tables, and create it again.",
        ),
      },
    )
    .delete(
      `${path}/:database/:name`,
      async ({ params: place, request, headers }) => {
        await change(ports, callerOf(request), headers, "subscriptions", place, null);
        return all(readSnapshot(ports));
      },
      {
        params,
        headers: specChangeHeaders,
        response: { 200: t.Array(SubscriptionSchema) },
        detail: describeRoute(
          "admin",
          "replication",
          "Drop a subscription, and keep it dropped",
          "The tables and their rows stay. If the publisher does not answer, its replication slot stays there, and has to be dropped by hand.",
        ),
      },
    );
}

function consumerRoutes(ports: ApiPorts) {
  const path = "/v1/replication/consumers";
  return new Elysia({ normalize: false })
    .get(path, async ({ query }) => describeConsumers(await readSnapshotWith(ports, query)), {
      query: consistencyQuery,
      response: { 200: t.Array(ConsumerSchema) },
      detail: describeRoute(
        "viewer",
        "replication",
        "List the consumers of logical replication, and on which members each could continue",
      ),
    })
    .get(
      `${path}/:database/:name`,
      async ({ params: place, query }) => {
        const snapshot = await readSnapshotWith(ports, query);
        const spec = databaseSpecOf(snapshot.state.spec.declared, place.database);
        const isDeclared = Object.hasOwn(spec?.logicalSlots ?? {}, place.name);
        if (spec === null || !isDeclared)
          return { ...place, isDeclared, state: "in-force" as const, reason: null };
        const state = entryState(
          await askReport(ports, snapshot),
          place.database,
          spec,
          `${NOUNS.logicalSlots} ${place.name}`,
        );
        return { ...place, isDeclared: spec.logicalSlots?.[place.name] !== null, ...state };
      },
      {
        params,
        query: consistencyQuery,
        response: { 200: LogicalSlotSchema },
        detail: describeRoute(
          "viewer",
          "replication",
          "Show whether a logical replication slot is as declared",
        ),
      },
    )
    .put(
      `${path}/:database/:name`,
      async ({ params: place, body, request, headers }) => {
        await change(ports, callerOf(request), headers, "logicalSlots", place, body);
        return describeConsumers(readSnapshot(ports));
      },
      {
        params,
        body: LogicalSlotRequestSchema,
        headers: specChangeHeaders,
        response: { 200: t.Array(ConsumerSchema) },
        detail: describeRoute(
          "access",
          "replication",
          "Create a logical replication slot",
          "For a consumer that creates none by itself. From PostgreSQL 17 on it is kept when the primary changes.",
        ),
      },
    )
    .delete(
      `${path}/:database/:name`,
      async ({ params: place, request, headers }) => {
        await change(ports, callerOf(request), headers, "logicalSlots", place, null);
        return describeConsumers(readSnapshot(ports));
      },
      {
        params,
        headers: specChangeHeaders,
        response: { 200: t.Array(ConsumerSchema) },
        detail: describeRoute("access", "replication", "Drop a logical replication slot"),
      },
    );
}

// ---- changes --------------------------------------------------------------------------------------------------

type Place = Static<typeof params>;
type Headers = Parameters<typeof declare>[1]["headers"];

async function change(
  ports: ApiPorts,
  caller: RequestCaller,
  headers: Headers,
  field: Field,
  { database, name }: Place,
  wish: object | null,
): Promise<void> {
  const route = `${field} ${database} ${name} ${wish === null}`;
  await declare(ports, { caller, headers, route }, async (snapshot) => {
    const { state } = snapshot;
    const present = databaseSpecOf(state.spec.declared, database);
    if (wish === null && !Object.hasOwn(present?.[field] ?? {}, name))
      throw unknownEntry(field, { database, name });
    const owner = declaredLogicalSlots(state.spec.declared).find(
      (each) => each.name === name && each.database !== database,
    );
    if (field === "logicalSlots" && wish !== null && owner !== undefined)
      throw new ApiProblem({
        status: 409,
        code: "name-taken",
        detail: `The slot ${name} is declared for the database ${owner.database}, and all databases share the names of slots. Nothing was changed.`,
        hint: `Choose another name, or run 'guacamole slot remove ${name}' first.`,
      });
    if (present === null) await requireDatabase(ports, snapshot, database);
    const request = { [field]: { [name]: wish } } as DatabaseRequest;
    return { databases: await requestedDatabases(ports, caller, state, { [database]: request }, false) };
  });
}

/** It is declared anew, so that the primary takes it for a change, and not for drift. */
async function resume(ports: ApiPorts, caller: RequestCaller, headers: Headers, place: Place): Promise<void> {
  const { database, name } = place;
  await declare(ports, { caller, headers, route: `resume ${database} ${name}` }, async ({ state }) => {
    const present = databaseSpecOf(state.spec.declared, database);
    const spec = present?.subscriptions?.[name];
    if (present === null || spec == null || !isAmong(state.restorePause?.declared ?? [], place))
      throw new ApiProblem({
        status: 409,
        code: "not-paused",
        detail: `This command resumes no subscription '${name.slice(0, 80)}' of the database '${database.slice(0, 80)}': it is not declared, or not held since a restore. Nothing was changed.`,
        hint: "'guacamole status' names those that a restore has paused, and how each is resumed. '--state running' of 'guacamole subscription set' ends any other pause.",
      });
    const { since: _, ...kept } = present;
    const running = spec.isEnabled === false ? { ...spec, isEnabled: true } : spec;
    const subscriptions = { ...present.subscriptions, [name]: running };
    return { databases: { [database]: { ...kept, subscriptions } }, resumes: { database, name } };
  });
}

/** A database that is declared is created: a mistyped name must not do that. */
async function requireDatabase(ports: ApiPorts, snapshot: ClusterSnapshot, database: string): Promise<void> {
  const report = await askReplication(ports, snapshot);
  if (report?.ok === true && report.value.databases.includes(database)) return;
  throw new ApiProblem({
    status: report?.ok === true ? 404 : 409,
    code: "database-unknown",
    detail:
      report?.ok === true
        ? `There is no database '${database.slice(0, 80)}'. Nothing was changed.`
        : `The primary cannot be asked whether the database '${database.slice(0, 80)}' exists. Nothing was changed.`,
    hint:
      report?.ok === true
        ? `There are: ${report.value.databases.join(", ")}.`
        : "'guacamole status' shows why.",
  });
}

/** Null: there is no primary, or it cannot be reached. */
async function askReplication(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
): Promise<Result<ReplicationReport, string> | null> {
  const { reign } = snapshot.state;
  if (reign === null || isUnreachable(snapshot, reign.primaryId)) return null;
  return ports.ask(reign.primaryId, REPLICATION_REPORT, null);
}

// ---- reads ----------------------------------------------------------------------------------------------------

async function describeEntries(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  field: "publications" | "subscriptions",
): Promise<PublicationDocument[]> {
  const databases = Object.entries(snapshot.state.spec.declared?.databases ?? {});
  if (databases.every(([, spec]) => spec[field] === undefined)) return [];
  const report = await askReport(ports, snapshot);
  return databases.flatMap(([database, spec]) => {
    const shown = describeDatabaseSpec(spec)[field] ?? {};
    return Object.entries(shown).flatMap(([name, wish]) => {
      const state = entryState(report, database, spec, `${NOUNS[field]} ${name}`);
      // What is dropped, and gone, is no news.
      if (wish === null && state.state === "in-force") return [];
      return [{ database, name, ...state, generation: spec.since, wish }] as PublicationDocument[];
    });
  });
}

function entryState(
  report: Result<DeclaredReport, string>,
  database: string,
  { since }: DatabaseSpec,
  what: string,
): ItemState {
  if (!report.ok) return { state: "unknown", reason: report.error };
  const { revision, problems } = report.value;
  if (revision === null || since > revision) return { state: "pending", reason: null };
  const isMeant = (problem: DeclaredProblem) =>
    problem.kind === "database" && problem.name === database && (problem.what ?? what) === what;
  const found = problems.find(isMeant);
  return found === undefined
    ? { state: "in-force", reason: null }
    : { state: found.state, reason: found.reason };
}

function stateOf(
  { subscriptions }: ReplicationReport,
  place: Place,
): Omit<SubscriptionState, "database" | "name"> | undefined {
  const found = subscriptions.find(
    ({ database, name }) => database === place.database && name === place.name,
  );
  if (found === undefined) return undefined;
  const { database: _, name: __, ...now } = found;
  return now;
}

function requireEntry<Entry extends Place>(all: readonly Entry[], field: Field, place: Place): Entry {
  const found = all.find(({ database, name }) => database === place.database && name === place.name);
  if (found === undefined) throw unknownEntry(field, place);
  return found;
}

function unknownEntry(field: Field, { database, name }: Place): ApiProblem {
  return new ApiProblem({
    status: 404,
    code: "replication-unknown",
    detail: `No ${NOUNS[field]} '${name.slice(0, 80)}' of the database '${database.slice(0, 80)}' is declared.`,
    hint: `'guacamole ${field === "logicalSlots" ? "slot" : NOUNS[field]} list' shows the declared ones; others are left alone.`,
  });
}
