/** The plan of a takeover. `adopt --dry-run` shows it, and `adopt` carries out the same one. */
import { planFormerWays } from "./former-ways.ts";
import type { Takeover } from "./host.ts";
import { planParameters } from "./parameters.ts";
import type { PlanPart } from "./part.ts";
import { planServers } from "./servers.ts";
import { planSlots } from "./slots.ts";

export type TakeoverPlan = Required<PlanPart>;

const PARTS: readonly ((takeover: Takeover) => PlanPart)[] = [
  // One on each line, in the order in which people read them.
  planServers,
  planFormerWays,
  planParameters,
  planSlots,
];

/** @param more parts that a higher layer makes. */
export function planTakeover(takeover: Takeover, ...more: readonly PlanPart[]): TakeoverPlan {
  const parts = [...PARTS.map((plan) => plan(takeover)), ...more];
  return {
    changes: parts.flatMap(({ changes = [] }) => changes),
    warnings: parts.flatMap(({ warnings = [] }) => warnings),
    toDo: parts.flatMap(({ toDo = [] }) => toDo),
    obstacles: parts.flatMap(({ obstacles = [] }) => obstacles),
    spec: (before) => parts.reduce((spec, part) => part.spec?.(spec) ?? spec, before),
    tags: parts.flatMap(({ tags = [] }) => tags),
  };
}
