/**
 * Plans the steps that bring a database's subscriptions to their declared state, with pure functions. The
 * *entries* of a table, by which gaps in its changes are detected, are explained in
 * `cluster/replication/table-record.ts`.
 */

import { hashJson } from "../../base/json-hash.ts";
import { isSameSet } from "../../base/same-set.ts";
import {
  PUBLISHER_LOCKED,
  type SubscriptionSpec,
  sourceText,
} from "../../cluster/replication/logical-replication.ts";
import type {
  ObservedPublisher,
  ObservedSubscription,
  SubscriptionOwnership,
  SubscriptionRole,
  SubscriptionStatement,
} from "../../cluster/replication/subscriptions.ts";
import { commentWith, entriesAfter, type TableRecord } from "../../cluster/replication/table-record.ts";
import type { ObservedLogical } from "../../cluster/roles/catalog.ts";
import type { LogicalPlan } from "../roles/catalog-step.ts";

/**
 * The first major version in which a subscription gets a dedicated unprivileged role. In PostgreSQL 15 an
 * owner can give its subscription any connection string, so no owner is really unprivileged.
 */
const OWN_ROLE_FROM = 16;

export interface SubscriptionView {
  /** The name of the subscription's database. */
  readonly inside: string;
  readonly subscription: string;
  readonly observed: ObservedLogical;
  /** The major version of the local PostgreSQL. */
  readonly major: number;
  /** The cluster's feature level. */
  readonly featureLevel: number;
  /** True if a restore has paused the subscription. */
  readonly isHeld: boolean;
  /** The names of the logical slots that are declared in any database. */
  readonly declaredSlots: ReadonlySet<string>;
}

/**
 * What comes next for a subscription: one statement, something to wait for, or the reasons why the
 * subscription is not as declared. Each text completes a sentence. An empty list of reasons means that
 * nothing is left to do.
 */
type Next =
  | { readonly statement: SubscriptionStatement; readonly isUpkeep?: true }
  | { readonly waitsFor: string }
  | readonly string[];

const NAMES_TOLD = 10;
const NAME_MAX = 63;
const BACKLOG = {
  waitsFor:
    "its earlier changes to be applied before it switches to other publications; it must not be paused meanwhile",
} as const;
const NEW_COPY = "To resynchronize: drop the subscription, truncate its tables, and create it again";

/**
 * Plans at most one step for a declared subscription.
 * @param spec null if the subscription is to be dropped.
 */
export function planSubscription(view: SubscriptionView, spec: SubscriptionSpec | null): LogicalPlan {
  const what = `subscription ${view.subscription}`;
  const next = nextOf(view, spec);
  if ("statement" in next) return { steps: [{ ...next, what }], unmet: [] };
  if ("waitsFor" in next)
    return {
      steps: [],
      unmet: [{ what, state: "pending", reason: `The ${what} waits for ${next.waitsFor}.` }],
    };
  const reason = `The ${what}: ${next.join("; ")}.`;
  return { steps: [], unmet: next.length === 0 ? [] : [{ what, reason }] };
}

function nextOf(view: SubscriptionView, spec: SubscriptionSpec | null): Next {
  const { inside, subscription, observed, major, isHeld } = view;
  const present = observed.subscriptions.get(subscription);
  if (spec === null) {
    if (present === undefined) return [];
    // The connection string may still name the former primary's socket, and the drop would then leave the
    // slot behind. So the socket is corrected first, but only if the subscription has a record: without one,
    // the socket may belong to another server.
    const here = sourceText({ source: { database: "" }, publications: [] }, observed.place).split(
      " user=",
    )[0];
    const source = present.source.replace(/^host='?\/.*?(?= user=)/, () => here ?? "");
    if (source !== present.source && present.record !== null)
      return { statement: { kind: "set-subscription", inside, subscription, source }, isUpkeep: true };
    const kept =
      present.sharesSlotWith === null && present.record?.isSlotLost !== true
        ? {}
        : ({ isDetached: true } as const);
    return { statement: { kind: "drop-subscription", inside, subscription, ...kept } };
  }
  const asked = observed.publishers.get(subscription);
  const publisher = asked?.ok === true ? asked.value : null;
  const lacks =
    whyNoTrust(spec, major) ??
    (publisher === null
      ? `its publisher cannot be queried: ${asked?.ok === false ? asked.error : "no attempt was made yet"}`
      : whyNoPublication(spec, publisher));
  const change = present === undefined ? null : changeOf(view, spec, present);
  if (change !== null) return change;
  const losses = present === undefined ? [] : lossesOf(subscription, present);
  if (present === undefined && isHeld)
    return ["it does not exist in the restored data, and its publisher may still have its slot"];
  if (asked?.ok === false && asked.error === PUBLISHER_LOCKED && losses.length === 0)
    return { waitsFor: "a lock on a published table" };
  if (publisher === null) return [lacks ?? "", ...losses];
  if (publisher.isSelf && spec.source.database === inside)
    return ["it would replicate its own changes in an endless loop. Name another database in --from"];
  if (present !== undefined)
    return (
      sourceOf(view, spec, present, publisher) ??
      moveOf(view, spec, present, publisher, lacks) ??
      upkeepOf(view, present, publisher, lacks)
    );
  const obstacles = [
    ...(lacks === null ? [] : [lacks]),
    ...publisher.obstacles.slice(0, NAMES_TOLD),
    ...(spec.copiesData === false
      ? []
      : [...whyHidden(publisher), ...whyFilled(publisher, "Truncate it, or add --no-copy")]),
  ];
  return obstacles.length > 0 ? obstacles : creationOf(view, spec, publisher);
}

/**
 * Returns why the publisher's certificate cannot be verified, or null if nothing prevents that. libpq
 * supports `sslrootcert=system` only from PostgreSQL 16 on.
 */
function whyNoTrust({ source }: SubscriptionSpec, major: number): string | null {
  return major < 16 && source.tls === "verify-full" && source.caFile === undefined
    ? "PostgreSQL 15 cannot use the system's CA certificates by default. Give their file with --ca-file; on Debian it is /etc/ssl/certs/ca-certificates.crt, on Red Hat /etc/pki/tls/certs/ca-bundle.crt"
    : null;
}

function whyNoPublication({ publications }: SubscriptionSpec, publisher: ObservedPublisher): string | null {
  const missing = publications.filter((name) => !publisher.publications.includes(name));
  return missing.length === 0 ? null : `its publisher has no publication ${missing.join(", ")}`;
}

/**
 * Checks whether subscriptions are owned by dedicated roles. That needs feature level 7, because release
 * 0.4.0 would not make such a role a member of the owners of new tables.
 */
function getsOwnRole({ major, featureLevel }: SubscriptionView): boolean {
  return major >= OWN_ROLE_FROM && featureLevel >= 7;
}

function creationOf(view: SubscriptionView, spec: SubscriptionSpec, publisher: ObservedPublisher): Next {
  const { inside, subscription, observed, major, declaredSlots } = view;
  // PostgreSQL does not record who owns a slot, so an existing slot is never reused or dropped. The slot
  // names of other subscriptions are avoided too, because a subscription that has lost its slot would start
  // to use a new slot of that name.
  const taken = new Set([
    ...publisher.slots.map(({ name }) => name),
    ...observed.subscribedSlots.map(({ slot }) => slot),
    ...(publisher.isSelf ? declaredSlots : []),
  ]);
  let slot = subscription;
  for (let number = 2; taken.has(slot); number += 1)
    slot = `${subscription.slice(0, NAME_MAX - `_${number}`.length)}_${number}`;
  const statement: SubscriptionStatement = {
    kind: "create-subscription",
    inside,
    subscription,
    source: sourceText(spec, observed.place),
    publications: spec.publications,
    slot,
    // A subscription that gets a dedicated role is created disabled, so that no worker starts before the role
    // owns it.
    isEnabled: spec.isEnabled !== false && !getsOwnRole(view),
    copiesData: spec.copiesData !== false,
    ownSource: publisher.isSelf ? spec.source.database : null,
    isKept: Math.min(major, publisher.major) >= 17 && !publisher.isStandby,
  };
  return { statement };
}

/** Returns the next change that needs no answer from the publisher, or null if there is none. */
function changeOf(
  view: SubscriptionView,
  spec: SubscriptionSpec,
  present: ObservedSubscription,
): Next | null {
  const { inside, subscription, isHeld } = view;
  const step = { kind: "set-subscription", inside, subscription } as const;
  // This step is upkeep and not drift: earlier releases created subscriptions without this setting, so nobody
  // has changed it by hand.
  if (!present.isSafe) return { statement: { ...step, isSafe: true }, isUpkeep: true };
  // A subscription that has lost its slot is disabled, because it would otherwise use any later slot of the
  // same name.
  if (present.record?.isSlotLost === true)
    return present.isEnabled ? { statement: { ...step, isEnabled: false }, isUpkeep: true } : null;
  const isEnabled = spec.isEnabled !== false && !isHeld;
  if (present.isEnabled && !isEnabled) return { statement: { ...step, isEnabled } };
  const owner = getsOwnRole(view) ? nextOwner(present.ownership) : null;
  if (owner !== null) return { statement: { ...step, kind: "own-subscription", ...owner }, isUpkeep: true };
  if (isEnabled === present.isEnabled) return null;
  // Enabling a new subscription for the first time is part of its creation and not drift: nobody has disabled
  // it by hand.
  const isNew = getsOwnRole(view) && present.record === null;
  return { statement: { ...step, isEnabled }, ...(isNew ? { isUpkeep: true } : {}) };
}

/**
 * Plans a change of the subscription's connection string. The string is changed only if it leads to the same
 * publisher, because on another server a slot of the same name belongs to somebody else.
 * @returns null if the subscription has the declared connection string.
 */
function sourceOf(
  { inside, subscription, observed }: SubscriptionView,
  spec: SubscriptionSpec,
  present: ObservedSubscription,
  { slots, system, isStandby }: ObservedPublisher,
): Next | null {
  const source = sourceText(spec, observed.place);
  const slot = slots.find(({ name }) => name === present.slot);
  const isOwn = spec.source.hosts === undefined;
  const isSameSystem = (present.record?.system ?? system) === system;
  // The system identifier alone does not identify the publisher. A physical copy of a server has the same
  // identifier, and `pg_upgrade` preserves slots but gives the server a new identifier.
  const isMeant =
    slot === undefined
      ? isSameSystem && !isStandby && (isOwn || source === present.source)
      : slot.database === spec.source.database && (isSameSystem || source === present.source);
  if (!isMeant)
    return [
      `the configured publisher does not have this subscription's slot ${present.slot}, so the previous connection is kept. To subscribe there: drop the subscription, truncate its tables, and create it again`,
      ...(slot?.database === spec.source.database
        ? [`if it is the same publisher after pg_upgrade: COMMENT ON SUBSCRIPTION "${subscription}" IS NULL`]
        : []),
      ...lossesOf(subscription, present),
    ];
  if (source === present.source) return null;
  if (!isOwn && present.isConnected && slot?.isInUse === false)
    return [
      `its slot ${present.slot} is idle on the configured publisher, while it receives changes from another server. The configured one may be a copy of the real publisher, so the previous connection is kept`,
    ];
  // For a publisher in this cluster the change is upkeep and not drift, because each member has a different
  // socket.
  return {
    statement: { kind: "set-subscription", inside, subscription, source },
    ...(isOwn ? { isUpkeep: true } : {}),
  };
}

/** Returns the statement that stores a record in the subscription's comment. */
function noted(
  { inside, subscription }: SubscriptionView,
  { comment }: ObservedSubscription,
  record: TableRecord,
) {
  return { kind: "set-subscription", inside, subscription, comment: commentWith(comment, record) } as const;
}

/**
 * Plans the switch of a subscription to other publications. The publisher decodes each change with the
 * catalogs as they were when the change was made, so a change that is older than a publication is skipped, or
 * fails forever. The subscription therefore first applies its backlog with the publications that it has.
 * @returns null if the subscription has the declared publications.
 */
function moveOf(
  view: SubscriptionView,
  { publications }: SubscriptionSpec,
  present: ObservedSubscription,
  publisher: ObservedPublisher,
  lacks: string | null,
): Next | null {
  if (isSameSet(publications, present.publications)) return null;
  if (lacks !== null) return [lacks];
  const { system, tables: wanted, formerTables, lsn, slots } = publisher;
  const { awaited, ...before } = present.record ?? { system, tables: {} };
  const former = entriesAfter(present.record, present.tables, { system, tables: formerTables ?? {} });
  const confirmedLsn = slots.find(({ name }) => name === present.slot)?.confirmedLsn ?? null;
  const hasNew = publications.some((each) => !present.publications.includes(each));
  const losesEntry = Object.entries(wanted).some(([name, entries]) =>
    formerTables?.[name]?.some((each) => !entries.includes(each)),
  );
  if ((hasNew || losesEntry) && formerTables !== null && confirmedLsn !== null) {
    const hash = hashJson(wanted);
    if (awaited?.hash !== hash)
      return { statement: noted(view, present, { ...before, awaited: { hash, lsn } }), isUpkeep: true };
    if (confirmedLsn < awaited.lsn) return BACKLOG;
  }
  const owed = owedTables(present, publisher);
  // Before PostgreSQL 18 a missing publication stops the subscription, so in that case waiting for the
  // backlog would never end.
  if (owed.length > 0 && (formerTables !== null || publisher.major >= 18)) return BACKLOG;
  const tables = Object.entries(former).map(
    ([name, entries]) => [name, entries.length === 0 ? [] : (wanted[name] ?? [])] as const,
  );
  // If a former publication is missing, only the entries that the subscription had already recorded prove
  // that no change was skipped.
  const record =
    formerTables === null
      ? { ...before, tables: { ...before.tables, ...Object.fromEntries(owed.map((name) => [name, []])) } }
      : { ...before, system, tables: Object.fromEntries(tables) };
  return { statement: { ...noted(view, present, record), publications } };
}

/** Returns the tables that have unconfirmed changes which are older than one of the table's entries. */
function owedTables({ record, slot }: ObservedSubscription, { slots }: ObservedPublisher): readonly string[] {
  const confirmedLsn = slots.find(({ name }) => name === slot)?.confirmedLsn ?? Number.POSITIVE_INFINITY;
  return record?.gained !== undefined && confirmedLsn < record.gained.lsn ? record.gained.tables : [];
}

/**
 * Plans the step that keeps a subscription's tables and its record in line with the publisher, or returns the
 * problems that remain.
 */
function upkeepOf(
  view: SubscriptionView,
  present: ObservedSubscription,
  publisher: ObservedPublisher,
  lacks: string | null,
): Next {
  const { inside, subscription } = view;
  const { tables: subscribed, isEnabled, sharesSlotWith } = present;
  const { system } = publisher;
  const hasSlot = publisher.slots.some(({ name, isLost }) => name === present.slot && !isLost);
  const isSlotLost = !hasSlot || present.record?.isSlotLost === true;
  const entries = entriesAfter(present.record, subscribed, publisher);
  const grown = Object.keys(entries).filter((name) =>
    entries[name]?.some((each) => present.record?.tables[name]?.includes(each) === false),
  );
  const gained =
    grown.length === 0
      ? present.record?.gained
      : { tables: [...new Set([...owedTables(present, publisher), ...grown])], lsn: publisher.lsn };
  const record: TableRecord = {
    system,
    tables: entries,
    ...(gained === undefined ? {} : { gained }),
    ...(isSlotLost ? { isSlotLost } : {}),
  };
  // The record is updated before a refresh, because a table that the refresh removes must not retain its
  // entries.
  if (hashJson(record) !== hashJson(present.record))
    return { statement: noted(view, present, record), isUpkeep: true };
  const tables = Object.keys(publisher.tables).sort();
  const waiting = [...new Set(tables).difference(new Set(subscribed))];
  const obstacles = [
    ...(lacks === null ? [] : [lacks]),
    ...(sharesSlotWith === null
      ? []
      : [
          `a subscription in ${sharesSlotWith} consumes changes from the same slot ${present.slot}, so changes of ${namesOf(subscribed)} are missing. ${NEW_COPY}`,
        ]),
    ...publisher.obstacles.slice(0, NAMES_TOLD),
    ...whyHidden(publisher),
    ...whyFilled(publisher, `Truncate it, so that ${namesOf(waiting)} can be synchronized`),
  ];
  if (isEnabled && obstacles.length === 0 && !isSameSet(tables, subscribed))
    return { statement: { kind: "refresh-subscription", inside, subscription, tables }, isUpkeep: true };
  return [
    ...obstacles,
    ...whyNotWritten(subscription, present.ownership),
    ...lossesOf(subscription, present, tables),
  ];
}

function whyFilled({ filled }: ObservedPublisher, wayOut: string): readonly string[] {
  return filled.length === 0
    ? []
    : [`${namesOf(filled)} already has rows here, which the initial sync would duplicate. ${wayOut}`];
}

function whyHidden({ hidden }: ObservedPublisher): readonly string[] {
  return hidden.length === 0
    ? []
    : [
        `row-level security hides rows of ${namesOf(hidden)} from its role on the publisher, so the initial sync would miss them. Give that role BYPASSRLS`,
      ];
}

/**
 * Describes the losses of changes that the subscription's record shows.
 * @param published the tables that are published now. If that is unknown, the subscribed tables are used.
 */
function lossesOf(
  name: string,
  { record, slot, tables }: ObservedSubscription,
  published: readonly string[] = tables,
): readonly string[] {
  const wayOut = `${NEW_COPY}. To continue without the missing changes: COMMENT ON SUBSCRIPTION "${name}" IS NULL`;
  if (record?.isSlotLost === true)
    return [
      `its slot ${slot} was lost, so it is stopped, and changes of ${namesOf(tables)} are missing. ${wayOut}`,
    ];
  const gaps = published.filter((each) => record?.tables[each]?.length === 0);
  return gaps.length === 0
    ? []
    : [
        `${namesOf(gaps)} was removed from its publication for a time, or was added again, so rows may be missing here. ${wayOut}`,
      ];
}

function namesOf(tables: readonly string[]): string {
  const more = tables.length > NAMES_TOLD ? ` and ${tables.length - NAMES_TOLD} more` : "";
  return `${tables.toSorted().slice(0, NAMES_TOLD).join(", ")}${more}` || "its tables";
}

// The functions below decide who owns a declared subscription. That matters because PostgreSQL runs code of
// the subscribed tables with the owner's privileges.

/**
 * Decides the next change of a subscription's owner, or of its dedicated role's privileges.
 *
 * `to: null` gives the subscription to the superuser, which tables of privileged roles need. That never
 * happens once the subscription has had a table of an ordinary role, because whoever can change the
 * publication could otherwise cause it. For this reason the dedicated role retains its last memberships.
 *
 * @returns null if nothing changes.
 */
export function nextOwner(present: SubscriptionOwnership): { readonly to: SubscriptionRole | null } | null {
  const { role, owner, runsAsOwner, tableOwners, powerfulOwners, memberOf, closedSchemas, isReady } = present;
  if (owner === "other" || (owner === "superuser" && (runsAsOwner || powerfulOwners.length > 0))) return null;
  const ordinary = tableOwners.filter((each) => !powerfulOwners.includes(each));
  if (powerfulOwners.length > 0 && ordinary.length + memberOf.length === 0) return { to: null };
  const joins = ordinary.filter((each) => !memberOf.includes(each));
  const leaves = ordinary.length === 0 ? [] : memberOf.filter((each) => !tableOwners.includes(each));
  const isDone = owner === "role" && isReady && joins.length + leaves.length + closedSchemas.length === 0;
  return isDone ? null : { to: { role, joins, leaves, schemas: closedSchemas } };
}

/**
 * Returns a clause that says why the subscription cannot write to some of its tables. The list is empty if
 * its owner can write to all of them.
 */
export function whyNotWritten(
  name: string,
  { owner, powerfulOwners, memberOf }: SubscriptionOwnership,
): readonly string[] {
  const refused = owner === "role" ? powerfulOwners.filter((each) => !memberOf.includes(each)) : [];
  return refused.length === 0
    ? []
    : [
        `it runs unprivileged, so it cannot write to tables owned by the privileged role ${refused.join(", ")}, and their changes wait. Make an ordinary role their owner. Or, if the owners of all its tables may be trusted with superuser access: ALTER SUBSCRIPTION "${name}" OWNER TO postgres`,
      ];
}
