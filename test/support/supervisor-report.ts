/** The parts of a supervisor's report that most tests do not care about. */
import { NO_CUSTOM_TLS } from "../../src/cluster/identity/custom-tls.ts";
import { neededLimits } from "../../src/postgres/parameters/standby-limits.ts";
import { INITIAL_FENCING_STATE } from "../../src/supervisor/safety/fencing-state.ts";
import type { SupervisorReport } from "../../src/supervisor/socket/protocol.ts";

export const STARTED_WITH = { binDirectory: null, watchdog: null, environment: null };

/** The report of a host without data. */
export const EMPTY_REPORT: SupervisorReport = {
  supervisor: { pid: 1, release: "test", binDirectory: "/bin", startedWith: STARTED_WITH },
  postgresVersion: "18.0",
  dataDirectory: { kind: "absent" },
  postmaster: null,
  hasStandbySignal: false,
  cancelHold: { isLoaded: false },
  stampMs: 0,
  lease: null,
  disks: [],
  promises: INITIAL_FENCING_STATE,
  work: null,
  busy: null,
  settingsHash: null,
  dialled: null,
  altered: [],
  needsClone: null,
  refusesRevoked: false,
  ownTls: NO_CUSTOM_TLS,
  access: { revision: null, askedRevision: null, problem: null },
  breakGlass: [],
  ancestors: [],
  ancestorsOf: null,
  lastExit: null,
  hasAside: false,
};

export const RUNNING_POSTMASTER = {
  pid: 4711,
  startedAtMs: 0,
  startTicks: null,
  state: "running",
  isPromoted: false,
} as const;

/** Data that can be opened at once, with any limits. */
export const CONSISTENT_DATA = { kind: "present", consistentAt: null, limits: neededLimits() } as const;
