/**
 * Checks whether `guacamole run` will be able to use the files and programs that a member's configuration
 * names.
 */

import { existsSync } from "node:fs";
import { listProblems } from "../agent/identity/own-tls-problems.ts";
import { whyClientsWait, whyShownWaits } from "../agent/identity/own-tls-validity.ts";
import { messageOf } from "../base/message-of.ts";
import { certificatesIn } from "../base/pem.ts";
import type { Result } from "../base/result.ts";
import { readTextFile } from "../cli/client/read-text.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { NO_OWN_TLS } from "../cluster/identity/own-tls.ts";
import type { HooksConfig, MemberConfig } from "../config/config.ts";
import type { CertificateFiles, OwnTlsConfig } from "../config/custom-tls-config.ts";
import type { WebhookConfig } from "../config/notify-config.ts";
import { readClients, readShown } from "../host/custom-tls/files.ts";
import { readPair } from "../host/identity/own-certificate.ts";
import { hookUserOf } from "../host/monitoring/event-hook.ts";
import { readWebhookFiles } from "../host/monitoring/webhook.ts";
import { readMarker, storePaths } from "../store/marker.ts";
import { readMemberTls } from "../store/member-files.ts";
import { readStoreKey, storeKeyPathOf } from "../store/store-key.ts";
import { BRIEF_MS_MAX, runBlocking } from "../system/program.ts";
import { asSystemUser } from "../system/system-user.ts";

const DAY_MS = 86_400_000;
/** How long before its expiry a certificate is reported as `doubtful`. */
const ENDS_SOON_MS = 14 * DAY_MS;

export function examineFiles(
  { dataDir, apiCertificate, syslog, hooks, notify, postgres }: MemberConfig,
  wallMs: number,
): readonly HostFinding[] {
  return [
    ...examineOwn(dataDir),
    ...(apiCertificate === null
      ? []
      : [examineCertificate("API's certificate", apiCertificate, readPair(apiCertificate), wallMs)]),
    ...examineOwnTls(postgres?.ownTls ?? null, wallMs),
    ...(syslog?.caFile == null ? [] : [examineAuthority(syslog.caFile)]),
    ...(hooks === null || postgres === null ? [] : examineHooks(hooks, postgres.user)),
    ...(notify?.hook == null ? [] : [examineHook(notify.hook.program, hookUserOf(postgres))]),
    ...(notify?.webhook == null ? [] : [examineWebhook(notify.webhook)]),
  ];
}

/**
 * Checks the files that a member of a cluster needs to start: its identity, the key of its database, and its
 * certificate.
 */
function examineOwn(dataDir: string): readonly HostFinding[] {
  const subject = "member's files";
  const { database, marker } = storePaths(dataDir);
  try {
    if (readMarker(marker) === null) return [];
    readStoreKey(storeKeyPathOf(database));
    readMemberTls(dataDir);
    return [{ subject, state: "good", detail: `identity, key and certificate in ${dataDir}`, hint: null }];
  } catch (error) {
    const detail = messageOf(error);
    return [{ subject, state: "wrong", detail, hint: null }];
  }
}

function examineOwnTls(config: OwnTlsConfig | null, wallMs: number): readonly HostFinding[] {
  const { shown = null, clients = null } = config ?? {};
  const findings: HostFinding[] = [];
  if (shown !== null) {
    const own = readShown(shown);
    const early = own.ok ? whyShownWaits(own.value, NO_OWN_TLS, wallMs) : null;
    const examined = examineCertificate("PostgreSQL's certificate", shown, own, wallMs);
    const found: HostFinding = early === null ? examined : { ...examined, state: "doubtful", detail: early };
    const hint =
      "Clients that verify the server need the root of this certificate in sslrootcert, not the cluster's CA.";
    findings.push(found.state === "good" ? { ...found, hint } : found);
  }
  if (clients === null) return findings;
  const subject = "clients' CAs";
  const read = readClients(clients);
  if (!read.ok) return [...findings, { subject, state: "wrong", detail: read.error, hint: null }];
  const early = whyClientsWait(read.value, NO_OWN_TLS, wallMs);
  const problems = [...(early === null ? [] : [early]), ...listProblems(read.value, wallMs)];
  const hint = "These CAs can issue a certificate for any role that logs in with one.";
  return problems.length === 0
    ? [...findings, { subject, state: "good", detail: clients.caFile, hint }]
    : [...findings, { subject, state: "doubtful", detail: problems.join("; "), hint: null }];
}

function examineCertificate(
  subject: string,
  files: CertificateFiles,
  own: Result<{ readonly endsAtMs: number }, string>,
  wallMs: number,
): HostFinding {
  if (!own.ok) return { subject, state: "wrong", detail: own.error, hint: null };
  const { endsAtMs } = own.value;
  const isSoon = endsAtMs < wallMs + ENDS_SOON_MS;
  const detail = `${files.certificateFile}, ${endsAtMs < wallMs ? "ended" : "until"} ${new Date(endsAtMs).toISOString()}`;
  const hint = isSoon ? "Put a renewed certificate into the same files; no restart is needed." : null;
  return { subject, state: isSoon ? "doubtful" : "good", detail, hint };
}

/**
 * Checks the CA file for syslog over TLS. A member works without that file, but cannot deliver its audit
 * trail.
 */
function examineAuthority(caFile: string): HostFinding {
  const subject = "syslog's authority";
  const text = readTextFile(caFile);
  const certificates = text.ok ? certificatesIn(text.value) : text;
  if (certificates.ok) return { subject, state: "good", detail: caFile, hint: null };
  const detail = text.ok ? `${caFile} ${certificates.error}` : certificates.error;
  return {
    subject,
    state: "doubtful",
    detail,
    hint: "Correct [audit] syslog-ca-file: nothing is sent without it.",
  };
}

/** Checks whether PostgreSQL's system user, as whom the hooks run, can execute each hook. */
function examineHooks(hooks: HooksConfig, user: string): readonly HostFinding[] {
  const { onRoleChange, beforeSwitchover, afterSwitchover, afterFailover } = hooks;
  const programs = [...new Set([onRoleChange, beforeSwitchover, afterSwitchover, afterFailover])];
  return programs.flatMap((program) => (program === null ? [] : examineHook(program, user)));
}

function examineHook(program: string, user: string): HostFinding {
  const flaw = whyNotRun(program, user);
  const subject = "hook";
  if (flaw === null) return { subject, state: "good", detail: program, hint: null };
  return { subject, state: "doubtful", detail: flaw, hint: "Correct [hooks]: this hook would always fail." };
}

function examineWebhook(config: WebhookConfig): HostFinding {
  const subject = "webhook";
  const files = readWebhookFiles(config);
  if (!files.ok)
    return {
      subject,
      state: "doubtful",
      detail: files.error,
      hint: "Correct [notify]: this host sends nothing.",
    };
  const detail = config.secretFile === null ? "not signed" : `signed with ${config.secretFile}`;
  return { subject, state: "good", detail, hint: "'guacamole notify test' sends a test notification." };
}

/** Returns a sentence on why the user cannot execute the program, or null if the user can. */
export function whyNotRun(program: string, user: string): string | null {
  if (!existsSync(program)) return `there is no ${program}`;
  const command = asSystemUser(user, ["test", "-f", program, "-a", "-x", program]);
  if (!command.ok) return command.error;
  return runBlocking(command.value, { deadlineMs: BRIEF_MS_MAX }).ok
    ? null
    : `${program} is not a program that ${user} can run`;
}
