import { statePaths } from "../supervisor/state-directory.ts";
import type { MemberConfig } from "./config.ts";

/**
 * Checks whether the configuration sets a non-default socket for the supervisor, but no `bin-dir`. If such a
 * member finds no PostgreSQL programs, PostgreSQL runs in another container.
 */
export function mayBeSidecar({ postgres, supervisorSocket }: MemberConfig): boolean {
  return postgres?.binDir === null && supervisorSocket !== statePaths(postgres.dataDir).socketFile;
}
