/** What the soak does not draw, because the product cannot do it yet. Deleting a row switches it on. A script may name it all the same. */
import type { Feature, Shape } from "./shape.ts";

interface Row {
  readonly feature: Feature;
  /** A cluster with all features has one of the two. */
  readonly beside?: Feature;
  /** Actions that are not drawn for a cluster with the feature. */
  readonly steps: readonly string[];
  /** In the manual's words. */
  readonly reason: string;
}

export const LEFT_OUT: readonly Row[] = [
  {
    feature: "own-certificates",
    beside: "second-site",
    steps: ["site-link", "site-handover", "site-promote", "site-unlink"],
    reason: "A cluster with certificates of your own for PostgreSQL cannot follow.",
  },
  {
    feature: "second-site",
    steps: ["major-upgrade"],
    reason: "A major upgrade is refused on both sites.",
  },
];

/** @param step the name of an action. */
export function isLeftOut(shape: Shape, step: string): boolean {
  return LEFT_OUT.some(({ feature, steps }) => shape[feature] === "yes" && steps.includes(step));
}
