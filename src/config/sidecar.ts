import { statePaths } from "../supervisor/state-directory.ts";
import type { MemberConfig } from "./config.ts";

/** It names a supervisor's socket and no programs. So if it finds none, PostgreSQL is in another container. */
export function mayBeSidecar({ postgres, supervisorSocket }: MemberConfig): boolean {
  return postgres?.binDir === null && supervisorSocket !== statePaths(postgres.dataDir).socketFile;
}
