/** The steps for publications, subscriptions and logical slots of a database. Pure. */

import { isSameSet } from "../base/same-set.ts";
import type {
  LogicalStatement,
  ObservedLogical,
  ObservedPublisher,
  ObservedSubscription,
} from "../cluster/catalog.ts";
import type { DatabaseSpec } from "../cluster/declared.ts";
import {
  DEFAULT_PLUGIN,
  type SubscriptionSpec,
  slotMark,
  sourceText,
} from "../cluster/logical-replication.ts";
import { isAmong, type SubscriptionPlace } from "../cluster/paused-subscriptions.ts";
import type { LogicalPlan } from "./catalog-step.ts";
import { planPublications } from "./plan-publications.ts";

export function planLogical(
  inside: string,
  { publications = {}, subscriptions = {}, logicalSlots = {} }: DatabaseSpec,
  observed: ObservedLogical,
  held: readonly SubscriptionPlace[],
): LogicalPlan {
  const plans = [
    planPublications(inside, publications, observed.publications),
    ...Object.entries(subscriptions).map(([name, spec]) =>
      planSubscription(inside, name, spec, observed, isAmong(held, { database: inside, name })),
    ),
    ...Object.entries(logicalSlots).map(([slot, spec]): LogicalPlan => {
      const isThere = observed.slots.has(slot);
      const isMarked = observed.slotMarks.has(slotMark(slot));
      const what = `logical slot ${slot}`;
      if (spec === null) {
        const drop = { kind: "drop-logical-slot", inside, slot, isThere, isMarked } as const;
        return isThere || isMarked ? { steps: [{ statement: drop, what }], unmet: [] } : NOTHING;
      }
      if (isThere) return NOTHING;
      if (isMarked) return { steps: [], unmet: [{ what, reason: lostSlot(slot) }] };
      const { plugin = DEFAULT_PLUGIN } = spec;
      return {
        steps: [{ statement: { kind: "create-logical-slot", inside, slot, plugin }, what }],
        unmet: [],
      };
    }),
  ];
  return { steps: plans.flatMap(({ steps }) => steps), unmet: plans.flatMap(({ unmet }) => unmet) };
}

const NOTHING: LogicalPlan = { steps: [], unmet: [] };

function lostSlot(slot: string): string {
  return `The logical slot ${slot} was lost when the primary changed, and its consumer misses changes: drop it ('guacamole slot remove ${slot}'), add it again, and have the consumer copy everything anew.`;
}

function planSubscription(
  inside: string,
  subscription: string,
  spec: SubscriptionSpec | null,
  { subscriptions, publishers, place }: ObservedLogical,
  isHeld: boolean,
): LogicalPlan {
  const present = subscriptions.get(subscription);
  const asked = publishers.get(subscription);
  const publisher = asked?.ok === true ? asked.value : null;
  const what = `subscription ${subscription}`;
  const step = (statement: LogicalStatement): LogicalPlan => ({ steps: [{ statement, what }], unmet: [] });
  const unmet = (why: string): LogicalPlan => ({
    steps: [],
    unmet: [{ what, reason: `The subscription ${subscription}: ${why}.` }],
  });
  if (spec === null) {
    if (present === undefined) return NOTHING;
    return step({ kind: "drop-subscription", inside, subscription });
  }
  const source = sourceText(spec, place);
  const { publications, copiesData = true } = spec;
  const isEnabled = spec.isEnabled !== false && !isHeld;
  const obstacles = whyNot(spec, asked === undefined || asked.ok ? null : asked.error, publisher);
  if (present === undefined) {
    if (isHeld) return unmet("the restored data does not have it, and its publisher may still have its slot");
    if (publisher === null || obstacles !== null)
      return unmet(obstacles ?? "its publisher was not asked yet");
    return step({
      kind: "create-subscription",
      inside,
      subscription,
      source,
      publications,
      isEnabled,
      copiesData,
      hasSlot: publisher.isSelf,
      sourceDatabase: spec.source.database,
      isKept: publisher.major >= 17,
    });
  }
  const change = changeOf(present, { source, publications, isEnabled });
  const isNew = publisher?.tables.some((table) => !present.tables.includes(table)) === true;
  const refreshes = isEnabled && obstacles === null && isNew;
  if (change !== null || refreshes)
    return step({ kind: "set-subscription", inside, subscription, ...change, refreshes });
  return obstacles === null ? NOTHING : unmet(obstacles);
}

/** As the end of a sentence. Null: nothing is in the way. */
function whyNot(
  { publications }: SubscriptionSpec,
  silence: string | null,
  publisher: ObservedPublisher | null,
): string | null {
  if (silence !== null) return `its publisher cannot be asked: ${silence}`;
  if (publisher === null) return null;
  const missing = publications.filter((name) => !publisher.publications.includes(name));
  if (missing.length > 0) return `its publisher has no publication ${missing.join(", ")}`;
  return publisher.obstacles.length === 0 ? null : publisher.obstacles.slice(0, OBSTACLES_TOLD).join("; ");
}

const OBSTACLES_TOLD = 10;

function changeOf(
  present: ObservedSubscription,
  wanted: Pick<ObservedSubscription, "source" | "publications" | "isEnabled">,
): Partial<typeof wanted> | null {
  const change = {
    ...(wanted.source === present.source ? {} : { source: wanted.source }),
    ...(isSameSet(wanted.publications, present.publications) ? {} : { publications: wanted.publications }),
    ...(wanted.isEnabled === present.isEnabled ? {} : { isEnabled: wanted.isEnabled }),
  };
  return Object.keys(change).length === 0 ? null : change;
}
