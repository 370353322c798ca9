/** Builds the ports through which the API reaches its member process. */

import { randomBytes } from "node:crypto";
import type { SyslogForwarder } from "../agent/history/syslog-forwarder.ts";
import type { ApiPorts } from "../api/http/ports.ts";
import { err } from "../base/result.ts";
import type { ClientCertificateListener } from "../host/identity/client-certificate-listener.ts";
import { readDesiredPods } from "../host/kubernetes/chart-secret.ts";
import type { MemberProcessOptions } from "../host/member-options.ts";
import { createAuthority } from "../peer/certificates.ts";
import { signRoleCertificate } from "../peer/role-certificate.ts";
import { newId, newSecret } from "../system/system-random.ts";
import type { ControlPlane } from "./control-plane.ts";

/**
 * The parts of the member process that the API uses. Most are functions, so that each request sees the
 * member's current state.
 */
export interface MemberForApi
  extends Pick<
    ApiPorts,
    | "memberId"
    | "startFailure"
    | "bootstrapWait"
    | "linkSecretHashes"
    | "stalledReason"
    | "isStranded"
    | "isIsolated"
    | "statusAgeMs"
    | "ownRemoval"
    | "form"
    | "join"
    | "fromBackup"
    | "admit"
    | "answerDiscovery"
  > {
  /** Returns the control plane. Null while it is starting, or if the member belongs to no cluster. */
  readonly controlPlane: () => ControlPlane | null;
  readonly certificateListener: () => ClientCertificateListener | null;
  readonly syslogForwarder: SyslogForwarder | null;
}

/** Returns the ports that `createApi` takes. */
export function apiPorts(
  { config, version, clock, log }: MemberProcessOptions,
  { controlPlane: plane, certificateListener, syslogForwarder, ...member }: MemberForApi,
): ApiPorts {
  return {
    name: config.name,
    balancing: config.balancing,
    siteRoute: config.siteRoute,
    version,
    clock,
    log,
    ...member,
    consensus: () => plane()?.consensus ?? null,
    localStatus: () => plane()?.memberLoop.status ?? null,
    seenLsn: () => plane()?.leaderLoop.primaryLsn ?? null,
    walTimes: () => plane()?.walTimes ?? null,
    outage: () => plane()?.outageWatch.check() ?? null,
    ask: async (to, call, request) =>
      (await plane()?.callHost(to, call, request)) ?? err("this member is starting"),
    measureHost: async () => (await plane()?.measureHost()) ?? null,
    readDesiredPods: () => readDesiredPods(config.kubernetes),
    signRole: (authority, { csrPem, role, expiresAtMs }) =>
      signRoleCertificate(authority, csrPem, role, expiresAtMs),
    certificateListener: () => ({
      port: config.certificateListen?.port ?? null,
      problem: certificateListener()?.problem ?? null,
    }),
    onScrape: () => plane()?.scrapes.recordScrape(),
    onAttempt: (record) => syslogForwarder?.enqueue(record),
    createNextAuthority: ({ clusterId, authority }) =>
      createAuthority(clusterId, clock.wallMs(), authority.certificatePem),
    newId,
    newSecret,
    newSalt: (bytes) => randomBytes(bytes),
  };
}
