/** What the API asks of its member. */
import { randomBytes } from "node:crypto";
import type { ApiPorts } from "../api/http/ports.ts";
import { err, ok } from "../base/result.ts";
import { BACKUPS, PREPARE, RESTORE } from "../cluster/backup/calls.ts";
import { BEFORE_SWITCHOVER, LIST_FORKS, UNLOGGED_TABLES } from "../cluster/failover/calls.ts";
import { TRY_ACCESS } from "../cluster/hba/calls.ts";
import type { Ask } from "../cluster/host-calls.ts";
import { RELOAD } from "../cluster/members/calls.ts";
import { DESCRIBE_MACHINE, READ_SETTINGS, TRY_PARAMETERS } from "../cluster/parameters/calls.ts";
import { REPLICATION_REPORT } from "../cluster/replication/calls.ts";
import { DECLARED_REPORT } from "../cluster/roles/calls.ts";
import { CLOSE_FORMER_WAYS, DESCRIBE_HOST } from "../cluster/takeover/calls.ts";
import { createAuthority } from "../peer/certificates.ts";
import { signRole } from "../peer/role-certificate.ts";
import type { ControlPlane } from "./control-plane.ts";
import { explain, reasonOf } from "./failover/explain.ts";
import type { SyslogForwarder } from "./history/syslog-forwarder.ts";
import type { ClientCertificateListener } from "./identity/client-certificate-listener.ts";
import type { MemberProcessOptions } from "./member-options.ts";
import { newId, newSecret } from "./process/system-random.ts";

/** The member as it is at the moment of a request. */
export interface ServedMember
  extends Pick<
    ApiPorts,
    "memberId" | "startFailure" | "founding" | "stalledReason" | "form" | "join" | "admit" | "meet"
  > {
  /** Null: it is starting, or belongs to no cluster. */
  readonly plane: () => ControlPlane | null;
  readonly certificateListener: () => ClientCertificateListener | null;
  readonly syslogForwarder: SyslogForwarder | null;
}

const STARTING = "this member is starting";

/** As `createApi` takes them. */
export function apiPorts(
  { config, version, clock, log }: MemberProcessOptions,
  {
    plane,
    certificateListener,
    syslogForwarder,
    memberId,
    startFailure,
    founding,
    stalledReason,
    form,
    join,
    admit,
    meet,
  }: ServedMember,
): ApiPorts {
  const call: Ask = async (to, called, request) => (await plane()?.ask(to, called, request)) ?? err(STARTING);
  return {
    name: config.name,
    balancing: config.balancing,
    version,
    clock,
    log,
    memberId,
    startFailure,
    founding,
    stalledReason,
    form,
    join,
    admit,
    meet,
    consensus: () => plane()?.consensus ?? null,
    localStatus: () => plane()?.memberLoop.status ?? null,
    explain: (lost) => {
      const self = plane();
      if (self === null) return null;
      return explain(self.consensus, self.memberId, clock, lost, self.leaderLoop.primaryLsn);
    },
    reasonOf,
    forks: (of) => call(of, LIST_FORKS, null),
    unloggedTables: (of) => call(of, UNLOGGED_TABLES, null),
    machine: (of) => call(of, DESCRIBE_MACHINE, null),
    closeFormerWays: (on) => call(on, CLOSE_FORMER_WAYS, null),
    hostFacts: (of, needs) => call(of, DESCRIBE_HOST, needs),
    reload: async (on) => {
      const answer = await call(on, RELOAD, null);
      return answer.ok ? ok(null) : answer;
    },
    tryAccess: (on, lines) => call(on, TRY_ACCESS, { lines }),
    mayHandOver: async (primaryId, to) => {
      const answer = await call(primaryId, BEFORE_SWITCHOVER, { to });
      if (!answer.ok) return answer;
      return answer.value === null ? ok(null) : err(answer.value);
    },
    serverSettings: (of, names) => call(of, READ_SETTINGS, { names }),
    tryParameters: async (on, parameters, major) => {
      const answer = await call(on, TRY_PARAMETERS, {
        parameters,
        ...(major === undefined ? {} : { major }),
      });
      return answer.ok ? answer.value : { kind: "unknown", why: answer.error };
    },
    backups: (on, isNew, operation) => call(on, BACKUPS, { isNew, ...operation }),
    prepare: (on, what) => call(on, PREPARE, { what }),
    restore: (on, question) => call(on, RESTORE, question),
    declaredReport: (of) => call(of, DECLARED_REPORT, null),
    replicationReport: (of) => call(of, REPLICATION_REPORT, null),
    signRole: ({ csrPem, role, expiresAtMs }) => {
      const authority = plane()?.consensus.state.authority;
      if (authority === undefined) return Promise.resolve(err("this member belongs to no cluster yet"));
      return signRole(authority, csrPem, role, expiresAtMs);
    },
    certificateListener: () => ({
      port: config.certificateListen?.port ?? null,
      problem: certificateListener()?.problem ?? null,
    }),
    onAttempt: (record) => syslogForwarder?.tell(record),
    succeedAuthority: ({ clusterId, authority }) =>
      createAuthority(clusterId, clock.wallMs(), authority.certificatePem),
    newId,
    newSecret,
    newSalt: (bytes) => randomBytes(bytes),
  };
}
