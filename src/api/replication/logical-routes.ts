/**
 * The endpoints for publications, subscriptions and consumers of logical replication
 * (`roadmap/0019-logical-replication.md`). An *entry* is one declared publication, subscription or logical
 * slot.
 */

import { t } from "elysia";
import { didYouMean } from "../../base/nearest.ts";
import type { Result } from "../../base/result.ts";
import { REPLICATION_REPORT } from "../../cluster/replication/calls.ts";
import type { ReplicationReport, SubscriptionState } from "../../cluster/replication/logical-replication.ts";
import {
  includesSubscription,
  subscriptionsToKeepPaused,
} from "../../cluster/replication/paused-subscriptions.ts";
import { databaseSpecOf } from "../../cluster/roles/declared.ts";
import { defaultHidingRule } from "../../cluster/spec/secrets.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import type { PreparedChange } from "../http/change-spec.ts";
import type { Item } from "../http/conditions.ts";
import { type Call, type ClusterCall, read, specChange } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type ApiProblem, conflict, notFound } from "../http/problem.ts";
import { queryFlag } from "../http/schema.ts";
import type { DatabaseRequest } from "../roles/database-documents.ts";
import { requestedDatabases } from "../roles/database-requests.ts";
import { prepareDeclaredChange } from "../roles/declare.ts";
import { askDeclaredReport, entryStateOf } from "../roles/declared-state.ts";
import { describeDatabaseSpec } from "../roles/describe-declared.ts";
import { declaredItem } from "../roles/find-on-primary.ts";
import { describeConsumers } from "./describe-consumers.ts";
import { pausedSubscriptions, whyPaused } from "./describe-paused.ts";
import { subscriptionProblems } from "./describe-subscriptions.ts";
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

type EntryField = "publications" | "subscriptions" | "logicalSlots";

const NOUNS: Readonly<Record<EntryField, string>> = {
  publications: "publication",
  subscriptions: "subscription",
  logicalSlots: "logical slot",
};

const ENTRY_PARAMS = {
  database: t.String({ minLength: 1, maxLength: 200, examples: ["sales"] }),
  name: t.String({ minLength: 1, maxLength: 200, examples: ["orders"] }),
};

/** A request about one publication, subscription or slot. */
type EntryCall = ClusterCall<typeof ENTRY_PARAMS>;
type EntryParams = EntryCall["params"];

export const publicationRoutes = [
  read("GET /v1/replication/publications", {
    scope: "viewer",
    group: "replication",
    summary: "List the declared publications",
    answers: { 200: t.Array(PublicationSchema) },
    show: ({ ports, snapshot }) => describeEntries(ports, snapshot, "publications"),
  }),
  read("GET /v1/replication/publications/:database/:name", {
    scope: "viewer",
    group: "replication",
    summary: "Show a declared publication",
    params: ENTRY_PARAMS,
    answers: { 200: PublicationSchema },
    show: showPublication,
  }),
  specChange("PUT /v1/replication/publications/:database/:name", {
    scope: "access",
    group: "replication",
    summary: "Create or change a publication",
    description:
      "The request replaces what the publication contained. Other servers can subscribe to it. The header `X-Notice` names the tables that refuse UPDATE or DELETE from then on, and what subscribers lack.",
    params: ENTRY_PARAMS,
    query: { dryRun: queryFlag("Say what it would do to writers and subscribers, and change nothing") },
    body: PublicationRequestSchema,
    answers: { 200: PublicationSchema },
    ...entryChangeEndpoint("publications", "set"),
    show(call) {
      if (call.query.dryRun !== "true") return showPublication(call);
      const dryRunState = {
        state: "pending",
        reason: "Nothing was changed.",
        generation: call.state.generation,
      } as const;
      return { ...call.params, ...dryRunState, wish: call.body, notices: [] };
    },
  }),
  specChange("DELETE /v1/replication/publications/:database/:name", {
    scope: "access",
    group: "replication",
    summary: "Drop a publication, and declare it absent",
    params: ENTRY_PARAMS,
    answers: { 200: t.Array(PublicationSchema) },
    ...entryChangeEndpoint("publications", "drop"),
    show: ({ ports, snapshot }) => describeEntries(ports, snapshot, "publications"),
  }),
];

export const subscriptionRoutes = [
  read("GET /v1/replication/subscriptions", {
    scope: "viewer",
    group: "replication",
    summary: "List the declared subscriptions, with their state, lag and conflicts",
    answers: { 200: t.Array(SubscriptionSchema) },
    show: ({ ports, snapshot }) => describeSubscriptions(ports, snapshot),
  }),
  read("GET /v1/replication/subscriptions/:database/:name", {
    scope: "viewer",
    group: "replication",
    summary: "Show a declared subscription",
    params: ENTRY_PARAMS,
    answers: { 200: SubscriptionSchema },
    show: showSubscription,
  }),
  specChange("PUT /v1/replication/subscriptions/:database/:name", {
    scope: "admin",
    group: "replication",
    summary: "Create or change a subscription",
    description:
      "Copies the tables of the publisher's publications, and then every change. The tables must exist here; if one does not fit, `reason` says which, and nothing is created. Without `password` the present one stays.",
    params: ENTRY_PARAMS,
    body: SubscriptionRequestSchema,
    answers: { 200: SubscriptionSchema },
    ...entryChangeEndpoint("subscriptions", "set"),
    show: showSubscription,
  }),
  specChange("POST /v1/replication/subscriptions/:database/:name/resume", {
    scope: "admin",
    group: "replication",
    summary: "Resume a subscription that a restore has paused",
    description:
      "What the publisher sent between the recovery target and the restore stays missing. To resynchronize, drop the subscription, truncate its tables, and create it again.",
    params: ENTRY_PARAMS,
    answers: { 200: SubscriptionSchema },
    change: resumeSubscription,
    show: showSubscription,
  }),
  specChange("DELETE /v1/replication/subscriptions/:database/:name", {
    scope: "admin",
    group: "replication",
    summary: "Drop a subscription, and declare it absent",
    description:
      "The tables and their rows stay. If the publisher does not answer, its replication slot is dropped later, and the warning `publisher-keeps-slot` is shown until then.",
    params: ENTRY_PARAMS,
    answers: { 200: t.Array(SubscriptionSchema) },
    ...entryChangeEndpoint("subscriptions", "drop"),
    show: ({ ports, snapshot }) => describeSubscriptions(ports, snapshot),
  }),
];

export const consumerRoutes = [
  read("GET /v1/replication/consumers", {
    scope: "viewer",
    group: "replication",
    summary: "List the consumers of logical replication, and on which members each could continue",
    answers: { 200: t.Array(ConsumerSchema) },
    show: ({ snapshot }) => describeConsumers(snapshot),
  }),
  read("GET /v1/replication/consumers/:database/:name", {
    scope: "viewer",
    group: "replication",
    summary: "Show whether a logical replication slot is as declared",
    params: ENTRY_PARAMS,
    answers: { 200: LogicalSlotSchema },
    async show({ ports, snapshot, state, params: { database, name } }) {
      const spec = databaseSpecOf(state.spec.declared, database);
      if (spec === null || !Object.hasOwn(spec.logicalSlots ?? {}, name))
        return { database, name, isDeclared: false, state: "in-force" as const, reason: null };
      const found = entryStateOf(
        await askDeclaredReport(ports, snapshot),
        database,
        spec.since,
        `${NOUNS.logicalSlots} ${name}`,
      );
      const wish = spec.logicalSlots?.[name] ?? null;
      return { database, name, isDeclared: wish !== null, ...found, wish };
    },
  }),
  specChange("PUT /v1/replication/consumers/:database/:name", {
    scope: "access",
    group: "replication",
    summary: "Create a logical replication slot",
    description:
      "For a consumer that does not create its own. From PostgreSQL 17 on it is kept when the primary changes.",
    params: ENTRY_PARAMS,
    body: LogicalSlotRequestSchema,
    answers: { 200: t.Array(ConsumerSchema) },
    ...entryChangeEndpoint("logicalSlots", "set"),
    show: ({ snapshot }) => describeConsumers(snapshot),
  }),
  specChange("DELETE /v1/replication/consumers/:database/:name", {
    scope: "access",
    group: "replication",
    summary: "Drop a logical replication slot",
    params: ENTRY_PARAMS,
    answers: { 200: t.Array(ConsumerSchema) },
    ...entryChangeEndpoint("logicalSlots", "drop"),
    show: ({ snapshot }) => describeConsumers(snapshot),
  }),
];

// ---- changes --------------------------------------------------------------------------------------------------

/**
 * Returns the handlers of an endpoint that sets a publication, subscription or logical slot to the request's
 * body, or drops it.
 */
function entryChangeEndpoint(field: EntryField, action: "set" | "drop") {
  return {
    repeatAs: ({ params }: Call<typeof ENTRY_PARAMS>) =>
      `${field} ${params.database} ${params.name} ${action === "drop"}`,
    change: (call: EntryCall) => changeEntry(call, field, action === "drop" ? null : call.body),
    ...(action === "set" && { item: (call: EntryCall) => entryItem(call, field) }),
  };
}

/** Returns an entry as the item to which a request's conditions refer. */
function entryItem(call: EntryCall, field: EntryField): Item {
  const { database, name } = call.params;
  const spec = databaseSpecOf(call.state.spec.declared, database) ?? { since: 0 };
  const entries = spec[field] ?? {};
  const declared = !Object.hasOwn(entries, name) ? null : entries[name] === null ? "absent" : "present";
  const kind = field === "publications" ? "publication" : "subscription";
  return declaredItem(
    call,
    field === "logicalSlots" ? { kind: "slot", name } : { kind, name, database },
    declared,
    (report) => entryStateOf(report, database, spec.since, `${NOUNS[field]} ${name}`),
  );
}

async function changeEntry(
  call: EntryCall,
  field: EntryField,
  declaration: unknown,
): Promise<PreparedChange> {
  const { ports, caller, snapshot, state } = call;
  const { database, name } = call.params;
  const databaseSpec = databaseSpecOf(state.spec.declared, database);
  if (declaration === null && !Object.hasOwn(databaseSpec?.[field] ?? {}, name))
    throw unknownEntry(field, { database, name }, Object.keys(databaseSpec?.[field] ?? {}));
  if (databaseSpec === null) await requireDatabase(ports, snapshot, database);
  const request = { [field]: { [name]: declaration } } as DatabaseRequest;
  const databases = await requestedDatabases(ports, caller, state, { [database]: request }, false);
  return prepareDeclaredChange(ports, snapshot, { databases });
}

/**
 * Resumes a subscription that a restore has paused. The subscription is declared again, so that the primary
 * treats the difference as a requested change, and not as drift.
 */
function resumeSubscription({
  ports,
  snapshot,
  state,
  params: entryParams,
}: EntryCall): Promise<PreparedChange> {
  const { database, name } = entryParams;
  const databaseSpec = databaseSpecOf(state.spec.declared, database);
  const spec = databaseSpec?.subscriptions?.[name];
  if (
    databaseSpec === null ||
    spec == null ||
    !includesSubscription(state.restorePause?.declared ?? [], entryParams)
  )
    throw conflict(
      "not-paused",
      `The subscription '${name.slice(0, 80)}' in the database '${database.slice(0, 80)}' cannot be resumed with this command: it is not managed by guacamole, or was not paused by a restore. Nothing was changed.`,
      "'guacamole status' lists the subscriptions that a restore has paused. To end any other pause, use 'guacamole subscription set' with '--state running'.",
    );
  if (state.restorePause?.reason === "major-upgrade")
    throw conflict(
      "not-paused",
      `The subscription '${name}' lost its table list in the major upgrade, and would discard every change that it receives. Nothing was changed.`,
      `To resynchronize: 'guacamole subscription drop ${database} ${name}', wait until it is gone, truncate its tables, and create it again with 'guacamole subscription set'.`,
    );
  const { since: _, ...databaseFields } = databaseSpec;
  const enabledSpec = spec.isEnabled === false ? { ...spec, isEnabled: true } : spec;
  const subscriptions = { ...databaseSpec.subscriptions, [name]: enabledSpec };
  return prepareDeclaredChange(ports, snapshot, {
    databases: { [database]: { ...databaseFields, subscriptions } },
    resumes: { database, name },
  });
}

/**
 * Throws unless the database exists on the primary. Declaring a publication, subscription or logical slot
 * also declares its database, which guacamole would then create. A mistyped name must not create a database.
 */
async function requireDatabase(ports: ApiPorts, snapshot: ClusterSnapshot, database: string): Promise<void> {
  const report = await fetchReplicationReport(ports, snapshot);
  const shortName = database.slice(0, 80);
  if (report?.ok !== true)
    throw conflict(
      "database-unknown",
      `The primary cannot be queried to check that the database '${shortName}' exists. Nothing was changed.`,
      "'guacamole status' shows why.",
    );
  const { databases } = report.value;
  if (databases.includes(database)) return;
  throw notFound(
    "database-unknown",
    `There is no database '${shortName}'. Nothing was changed.`,
    `Existing databases: ${databases.join(", ")}.`,
  );
}

/**
 * Asks the primary for its report on logical replication. Returns null if there is no primary, or the primary
 * cannot be reached.
 */
async function fetchReplicationReport(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
): Promise<Result<ReplicationReport, string> | null> {
  const { reign } = snapshot.state;
  if (reign === null || isUnreachable(snapshot, reign.primaryId)) return null;
  return ports.ask(reign.primaryId, REPLICATION_REPORT, null);
}

// ---- reads ----------------------------------------------------------------------------------------------------

async function showPublication({ ports, snapshot, params }: EntryCall): Promise<PublicationDocument> {
  return requireEntry(await describeEntries(ports, snapshot, "publications"), "publications", params);
}

async function showSubscription({ ports, snapshot, params }: EntryCall): Promise<SubscriptionDocument> {
  return requireEntry(await describeSubscriptions(ports, snapshot), "subscriptions", params);
}

async function describeSubscriptions(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
): Promise<SubscriptionDocument[]> {
  const [entries, report] = await Promise.all([
    describeEntries(ports, snapshot, "subscriptions"),
    fetchReplicationReport(ports, snapshot),
  ]);
  const pausedEntries = subscriptionsToKeepPaused(snapshot.state.restorePause, pausedSubscriptions(snapshot));
  const stalls = subscriptionProblems(snapshot).filter(({ kind }) => kind === "stalled");
  return entries.map((entry) => {
    const now = report?.ok === true ? subscriptionStateOf(report.value, entry) : undefined;
    const whyUnknown = report?.ok === false ? `Its present state is unknown: ${report.error}.` : null;
    const stall = stalls.find((each) => includesSubscription([each], entry))?.detail;
    const stallReason = stall === undefined ? null : `It makes no progress: ${stall}.`;
    const document = {
      ...entry,
      reason: entry.reason ?? stallReason ?? whyUnknown,
      now: now === undefined ? null : { ...now, ...(stall === undefined ? {} : { stall }) },
    } as SubscriptionDocument;
    if (!includesSubscription(pausedEntries, entry)) return document;
    const reason = `${whyPaused(snapshot, entry)} ${document.reason ?? ""}`.trim();
    return { ...document, reason, isPausedByRestore: true };
  });
}

async function describeEntries(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  field: "publications" | "subscriptions",
): Promise<PublicationDocument[]> {
  const databases = Object.entries(snapshot.state.spec.declared?.databases ?? {});
  if (databases.every(([, spec]) => spec[field] === undefined)) return [];
  const report = await askDeclaredReport(ports, snapshot);
  return databases.flatMap(([database, spec]) => {
    const declarations = describeDatabaseSpec(spec, defaultHidingRule(snapshot.state))[field] ?? {};
    return Object.entries(declarations).flatMap(([name, wish]) => {
      const state = entryStateOf(report, database, spec.since, `${NOUNS[field]} ${name}`);
      // A dropped entry is listed until the primary has removed it.
      if (wish === null && state.state === "in-force") return [];
      return [{ database, name, ...state, generation: spec.since, wish }] as PublicationDocument[];
    });
  });
}

function subscriptionStateOf(
  { subscriptions }: ReplicationReport,
  entryParams: EntryParams,
): Omit<SubscriptionState, "database" | "name"> | undefined {
  const found = subscriptions.find(
    ({ database, name }) => database === entryParams.database && name === entryParams.name,
  );
  if (found === undefined) return undefined;
  const { database: _, name: __, ...now } = found;
  return now;
}

function requireEntry<Entry extends EntryParams>(
  all: readonly Entry[],
  field: EntryField,
  entryParams: EntryParams,
): Entry {
  const found = all.find(
    ({ database, name }) => database === entryParams.database && name === entryParams.name,
  );
  if (found === undefined) throw unknownEntry(field, entryParams);
  return found;
}

function unknownEntry(
  field: EntryField,
  { database, name }: EntryParams,
  names: readonly string[] = [],
): ApiProblem {
  return notFound(
    "replication-unknown",
    `guacamole manages no ${NOUNS[field]} '${name.slice(0, 80)}' in the database '${database.slice(0, 80)}'.${didYouMean(name, names)}`,
    `'guacamole ${field === "logicalSlots" ? "slot" : NOUNS[field]} list' shows the managed ones; guacamole does not touch others.`,
  );
}
