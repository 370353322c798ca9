/** The steps for the subscriptions of a database. Pure. */
import { isSameSet } from "../base/same-set.ts";
import type { ObservedLogical } from "../cluster/catalog.ts";
import { type SubscriptionSpec, sourceText } from "../cluster/logical-replication.ts";
import type {
  ObservedPublisher,
  ObservedSubscription,
  SubscriptionStatement,
} from "../cluster/subscriptions.ts";
import { commentWith, recordAfter } from "../cluster/table-record.ts";
import type { LogicalPlan } from "./catalog-step.ts";

export interface SubscriptionView {
  readonly inside: string;
  readonly subscription: string;
  readonly observed: ObservedLogical;
  /** Of this server. */
  readonly major: number;
  /** A restore has paused it. */
  readonly isHeld: boolean;
  /** The logical slots that are declared in any database. */
  readonly declaredSlots: ReadonlySet<string>;
}

/** At most one step, or else the reasons why it is not as declared, each as the end of a sentence. */
type Next = { readonly statement: SubscriptionStatement; readonly isUpkeep?: true } | readonly string[];

const NAMES_TOLD = 10;
const NAME_MAX = 63;
const NEW_COPY = "For a new copy: drop the subscription, empty its tables, and set it again";

/** @param spec null: it is to be dropped. */
export function planSubscription(view: SubscriptionView, spec: SubscriptionSpec | null): LogicalPlan {
  const what = `subscription ${view.subscription}`;
  const next = nextOf(view, spec);
  if ("statement" in next) return { steps: [{ ...next, what }], unmet: [] };
  const reason = `The ${what}: ${next.join("; ")}.`;
  return { steps: [], unmet: next.length === 0 ? [] : [{ what, reason }] };
}

function nextOf(view: SubscriptionView, spec: SubscriptionSpec | null): Next {
  const { inside, subscription, observed, major, isHeld } = view;
  const present = observed.subscriptions.get(subscription);
  if (spec === null) {
    if (present === undefined) return [];
    const kept = present.sharesSlotWith === null ? {} : ({ isDetached: true } as const);
    return { statement: { kind: "drop-subscription", inside, subscription, ...kept } };
  }
  const asked = observed.publishers.get(subscription);
  const publisher = asked?.ok === true ? asked.value : null;
  const lacks =
    whyNoTrust(spec, major) ??
    (publisher === null
      ? `its publisher cannot be asked: ${asked?.ok === false ? asked.error : "it was not asked yet"}`
      : whyNoPublication(spec, publisher));
  if (present !== undefined)
    return changeOf(view, spec, present, lacks === null) ?? upkeepOf(view, spec, present, publisher, lacks);
  if (isHeld) return ["the restored data does not have it, and its publisher may still have its slot"];
  if (publisher === null || lacks !== null) return [lacks ?? ""];
  return publisher.obstacles.length > 0
    ? publisher.obstacles.slice(0, NAMES_TOLD)
    : creationOf(view, spec, publisher);
}

/** libpq knows `sslrootcert=system` since 16. */
function whyNoTrust({ source }: SubscriptionSpec, major: number): string | null {
  return major < 16 && source.tls === "verify-full" && source.caFile === undefined
    ? "PostgreSQL 15 does not know the host's authorities. Name their file with --ca-file; on Debian it is /etc/ssl/certs/ca-certificates.crt"
    : null;
}

function whyNoPublication({ publications }: SubscriptionSpec, publisher: ObservedPublisher): string | null {
  const missing = publications.filter((name) => !publisher.publications.includes(name));
  return missing.length === 0 ? null : `its publisher has no publication ${missing.join(", ")}`;
}

function creationOf(view: SubscriptionView, spec: SubscriptionSpec, publisher: ObservedPublisher): Next {
  const { inside, subscription, observed, major, declaredSlots } = view;
  // Nothing shows whose an existing slot is, so none is ever used or dropped. A subscription that has lost its slot would take a new one.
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
    isEnabled: spec.isEnabled !== false,
    copiesData: spec.copiesData !== false,
    ownSource: publisher.isSelf ? spec.source.database : null,
    isKept: Math.min(major, publisher.major) >= 17 && !publisher.isStandby,
  };
  return { statement };
}

/** @param hasPublications PostgreSQL 18 passes over all changes for a publication that does not exist. */
function changeOf(
  { inside, subscription, observed, isHeld }: SubscriptionView,
  spec: SubscriptionSpec,
  present: ObservedSubscription,
  hasPublications: boolean,
): Next | null {
  const step = { kind: "set-subscription", inside, subscription } as const;
  const source = sourceText(spec, observed.place);
  const moved = source === present.source ? {} : { source };
  // Each member has another socket, and earlier releases did not make subscriptions safe: nobody has changed these by hand.
  const upkeep = {
    ...(spec.source.hosts === undefined ? moved : {}),
    ...(present.isSafe ? {} : ({ isSafe: true } as const)),
  };
  if (Object.keys(upkeep).length > 0) return { statement: { ...step, ...upkeep }, isUpkeep: true };
  const { publications } = spec;
  const isEnabled = spec.isEnabled !== false && !isHeld;
  const change = {
    ...moved,
    ...(isSameSet(publications, present.publications) || !hasPublications ? {} : { publications }),
    ...(isEnabled === present.isEnabled ? {} : { isEnabled }),
  };
  return Object.keys(change).length === 0 ? null : { statement: { ...step, ...change } };
}

/** Keeps its tables and their record in line with the publisher's. */
function upkeepOf(
  { inside, subscription }: SubscriptionView,
  spec: SubscriptionSpec,
  present: ObservedSubscription,
  publisher: ObservedPublisher | null,
  lacks: string | null,
): Next {
  if (publisher === null || !isSameSet(spec.publications, present.publications)) return [lacks ?? ""];
  const { tables: subscribed, isEnabled } = present;
  const { system, tables: published, filled } = publisher;
  const { record, gaps } = recordAfter(present.record, { subscribed, isEnabled, system, published });
  // First: after a refresh nothing else tells that it ever had a table.
  if (JSON.stringify(record) !== JSON.stringify(present.record)) {
    const comment = commentWith(present.comment, record);
    return { statement: { kind: "note-subscription", inside, subscription, comment }, isUpkeep: true };
  }
  const tables = Object.keys(published).sort();
  const waiting = tables.filter((each) => !subscribed.includes(each));
  const obstacles = [
    ...(lacks === null ? [] : [lacks]),
    ...whyNoSlot(spec, present, publisher),
    ...publisher.obstacles.slice(0, NAMES_TOLD),
    ...(filled.length === 0
      ? []
      : [
          `${namesOf(filled)} left its publication and is back, so rows are missing here. Empty it: only then ${namesOf(waiting)} can be copied`,
        ]),
  ];
  if (isEnabled && obstacles.length === 0 && !isSameSet(tables, subscribed))
    return { statement: { kind: "refresh-subscription", inside, subscription, tables }, isUpkeep: true };
  const gap = `${namesOf(gaps)} was out of its publication for a while, so rows may be missing here. ${NEW_COPY}. If none are: COMMENT ON SUBSCRIPTION "${subscription}" IS NULL`;
  return [...obstacles, ...(gaps.length === 0 ? [] : [gap])];
}

function whyNoSlot(
  { source }: SubscriptionSpec,
  { slot: name, sharesSlotWith, tables }: ObservedSubscription,
  { slots }: ObservedPublisher,
): readonly string[] {
  const slot = slots.find((each) => each.name === name);
  const why =
    slot === undefined || slot.database !== source.database
      ? `its publisher does not have its slot ${name ?? ""}`.trim()
      : slot.isLost
        ? `its publisher has removed WAL that the slot ${name} needs`
        : sharesSlotWith === null
          ? null
          : `a subscription in ${sharesSlotWith} takes changes from the same slot ${name}`;
  return why === null ? [] : [`${why}, so changes of ${namesOf(tables)} are missing. ${NEW_COPY}`];
}

function namesOf(tables: readonly string[]): string {
  const more = tables.length > NAMES_TOLD ? ` and ${tables.length - NAMES_TOLD} more` : "";
  return `${tables.toSorted().slice(0, NAMES_TOLD).join(", ")}${more}` || "its tables";
}
