/** Who meets the mishaps: each as it comes. */
import { type Entrant, pick } from "../effort.ts";
import type { Mode } from "../rival.ts";

export interface Contender extends Entrant {
  readonly title: string;
  readonly mode: Mode;
}

export const OURS: Contender = { system: "guacamole", tuning: "default", mode: "sync", title: "guacamole" };

export const CONTENDERS: readonly Contender[] = [
  OURS,
  { system: "patroni", tuning: "default", mode: "async", title: "Patroni (asynchronous)" },
  { system: "bare", tuning: "unmanaged", mode: "sync", title: "no manager" },
];

/** No names: all. */
export function chosenContenders(names: readonly string[]): readonly Contender[] {
  return pick(CONTENDERS, names, ({ system }) => [system], "rival");
}
