/** What the parts of `make bench` that run clusters are given. */
import type { CleanUps } from "./clean-ups.ts";
import type { RivalOptions } from "./failover/rivals/common-ground.ts";
import type { GuacamoleOptions } from "./failover/rivals/guacamole.ts";

export interface Stage {
  readonly common: RivalOptions;
  readonly ours: GuacamoleOptions;
  /** PostgreSQL's user may enter it. */
  readonly directory: string;
  readonly cleanUps: CleanUps;
}
