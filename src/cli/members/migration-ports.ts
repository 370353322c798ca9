/** What `guacamole upgrade migrate` needs from the rest of the program. */
import type { Result } from "../../base/result.ts";
import type { MemberPaths } from "./recover-ports.ts";

export interface MigrationResult {
  readonly dataDir: string;
  /** False if the directory has no cluster state, as before a member has joined. */
  readonly hasState: boolean;
  /** Null if this host needed no migration. */
  readonly migrated: {
    readonly member: string;
    /** The release whose format the store had. */
    readonly from: string;
    /** The path of the copy of the old store. */
    readonly copy: string;
    /** The other members that did not answer. They are stopped, or cannot be reached from this host. */
    readonly silentMembers: readonly string[];
  } | null;
}

export interface MigrationPorts {
  check(paths: MemberPaths): Promise<Result<MigrationResult, string>>;
  run(paths: MemberPaths): Promise<Result<MigrationResult, string>>;
}
