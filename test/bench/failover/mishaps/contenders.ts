/** The set-ups that meet the incidents. Each has its default timeouts, and acknowledges no commit that a standby lacks. */
import { type Entrant, pick } from "../effort.ts";

export interface Contender extends Entrant {
  readonly title: string;
}

export const OURS: Contender = { system: "guacamole", tuning: "default", title: "guacamole" };

export const CONTENDERS: readonly Contender[] = [
  OURS,
  { system: "patroni", tuning: "default", title: "Patroni" },
  { system: "bare", tuning: "unmanaged", title: "no manager" },
];

/** No names: all. */
export function chosenContenders(names: readonly string[]): readonly Contender[] {
  return pick(CONTENDERS, names, ({ system }) => [system], "rival");
}
