/** What the API asks of its member. */
import { randomBytes } from "node:crypto";
import type { ApiPorts } from "../api/http/ports.ts";
import type { MemberId } from "../base/ids.ts";
import { err, ok, type Result } from "../base/result.ts";
import { createAuthority } from "../peer/certificates.ts";
import { signRole } from "../peer/role-certificate.ts";
import type { ControlPlane } from "./control-plane.ts";
import { explain, reasonOf } from "./failover/explain.ts";
import type { SyslogForwarder } from "./history/syslog-forwarder.ts";
import type { ClientCertificateListener } from "./identity/client-certificate-listener.ts";
import {
  BACKUPS,
  CLOSE_FORMER_WAYS,
  callMember,
  DECLARED_REPORT,
  DESCRIBE_HOST,
  DESCRIBE_MACHINE,
  LIST_FORKS,
  type MemberCall,
  mayHandOver,
  PREPARE,
  READ_SETTINGS,
  RELOAD,
  REPLICATION_REPORT,
  RESTORE,
  TRY_ACCESS,
  TRY_PARAMETERS,
  UNLOGGED_TABLES,
} from "./member-calls.ts";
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
  const call = async <Request, Answer>(
    to: MemberId,
    called: MemberCall<Request, Answer>,
    request: Request,
  ): Promise<Result<Answer, string>> => {
    const self = plane();
    return self === null ? err(STARTING) : callMember(self.consensus, self, to, called, request);
  };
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
    forks: async (of) => {
      const answer = await call(of, LIST_FORKS, null);
      return answer.ok ? ok(answer.value.forks) : answer;
    },
    unloggedTables: (of) => call(of, UNLOGGED_TABLES, null),
    machine: (of) => call(of, DESCRIBE_MACHINE, null),
    closeFormerWays: (on) => call(on, CLOSE_FORMER_WAYS, null),
    hostFacts: (of, needs) => call(of, DESCRIBE_HOST, needs),
    reload: async (on) => {
      const answer = await call(on, RELOAD, null);
      return answer.ok ? ok(null) : answer;
    },
    tryAccess: async (on, lines) => {
      const answer = await call(on, TRY_ACCESS, { lines });
      return answer.ok ? ok(answer.value.trial) : answer;
    },
    mayHandOver: async (primaryId, to) => {
      const self = plane();
      return self === null ? err(STARTING) : mayHandOver(self.consensus, self, primaryId, to);
    },
    serverSettings: (of, names) => call(of, READ_SETTINGS, { names }),
    tryParameters: async (on, parameters, major) => {
      const answer = await call(on, TRY_PARAMETERS, {
        parameters,
        ...(major === undefined ? {} : { major }),
      });
      return answer.ok ? answer.value : { kind: "unknown", why: answer.error };
    },
    backups: async (on, isNew, operation) => {
      const answer = await call(on, BACKUPS, { isNew, ...operation });
      return answer.ok ? ok(answer.value.backups) : answer;
    },
    prepare: async (on, what) => {
      const answer = await call(on, PREPARE, { what });
      return answer.ok ? ok(answer.value.written) : answer;
    },
    restore: async (on, question) => {
      const answer = await call(on, RESTORE, question);
      return answer.ok ? ok(answer.value.restore) : answer;
    },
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
