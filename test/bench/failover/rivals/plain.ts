/** Three servers as somebody without a manager runs them: PostgreSQL's defaults, and one synchronous standby of two. */
import { BareServers } from "./bare.ts";
import { INITDB_ARGUMENTS, type RivalOptions } from "./common-ground.ts";

/** The floor of failovers has other values, for rewinds and quick promotions. */
const DEFAULTS = { wal_log_hints: "off", wal_receiver_status_interval: "10s", restart_after_crash: "on" };

export class PlainServers extends BareServers {
  constructor(options: RivalOptions) {
    const withoutChecksums = INITDB_ARGUMENTS.filter((each) => each !== "-k");
    super({ ...options, parameters: { ...DEFAULTS, ...options.parameters } }, [
      ...withoutChecksums,
      "--locale=C.UTF-8",
    ]);
  }
}
