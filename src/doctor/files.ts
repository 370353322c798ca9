/**
 * Checks whether `guacamole run` will be able to use the files and programs that a member's configuration
 * names.
 */

import { existsSync } from "node:fs";
import { revocationListProblems } from "../agent/identity/custom-tls-problems.ts";
import { whyDeferClientCas, whyDeferServerCertificate } from "../agent/identity/custom-tls-validity.ts";
import { messageOf } from "../base/message-of.ts";
import { certificatesIn } from "../base/pem.ts";
import type { Result } from "../base/result.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { NO_CUSTOM_TLS } from "../cluster/identity/custom-tls.ts";
import type { HooksConfig, MemberConfig } from "../config/config.ts";
import type { CertificateFiles, CustomTlsConfig } from "../config/custom-tls-config.ts";
import type { WebhookConfig } from "../config/notify-config.ts";
import { readTextFile } from "../disk/text-file.ts";
import { readClientCas, readServerCertificate } from "../host/custom-tls/files.ts";
import { readCertificateAndKey } from "../host/identity/custom-certificate.ts";
import { hookUserOf } from "../host/monitoring/event-hook.ts";
import { readWebhookFiles } from "../host/monitoring/webhook.ts";
import { readMarker, storePaths } from "../store/marker.ts";
import { readMemberTls } from "../store/member-files.ts";
import { readStoreKey, storeKeyPathOf } from "../store/store-key.ts";
import { runBlocking, SHORT_PROGRAM_MS_MAX } from "../system/program.ts";
import { asSystemUser } from "../system/system-user.ts";

const DAY_MS = 86_400_000;
/** How long before its expiry a certificate is reported as `doubtful`. */
const EXPIRY_WARNING_MS = 14 * DAY_MS;

export function examineFiles(
  { dataDir, apiCertificate, syslog, hooks, notify, postgres }: MemberConfig,
  wallMs: number,
): readonly HostFinding[] {
  return [
    ...examineMemberFiles(dataDir),
    ...(apiCertificate === null
      ? []
      : [
          examineCertificate(
            "API's certificate",
            apiCertificate,
            readCertificateAndKey(apiCertificate),
            wallMs,
          ),
        ]),
    ...examineCustomTls(postgres?.ownTls ?? null, wallMs),
    ...(syslog?.caFile == null ? [] : [examineSyslogCa(syslog.caFile)]),
    ...(hooks === null || postgres === null ? [] : examineHooks(hooks, postgres.user)),
    ...(notify?.hook == null ? [] : [examineHook(notify.hook.program, hookUserOf(postgres))]),
    ...(notify?.webhook == null ? [] : [examineWebhook(notify.webhook)]),
  ];
}

/**
 * Checks the files that a member of a cluster needs to start: its identity, the key of its database, and its
 * certificate.
 */
function examineMemberFiles(dataDir: string): readonly HostFinding[] {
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

function examineCustomTls(config: CustomTlsConfig | null, wallMs: number): readonly HostFinding[] {
  const { shown = null, clients = null } = config ?? {};
  const findings: HostFinding[] = [];
  if (shown !== null) {
    const certificate = readServerCertificate(shown);
    const whyNotYetUsed = certificate.ok
      ? whyDeferServerCertificate(certificate.value, NO_CUSTOM_TLS, wallMs)
      : null;
    const expiryFinding = examineCertificate("PostgreSQL's certificate", shown, certificate, wallMs);
    const finding: HostFinding =
      whyNotYetUsed === null ? expiryFinding : { ...expiryFinding, state: "doubtful", detail: whyNotYetUsed };
    const hint =
      "Clients that verify the server need the root of this certificate in sslrootcert, not the cluster's CA.";
    findings.push(finding.state === "good" ? { ...finding, hint } : finding);
  }
  if (clients === null) return findings;
  const subject = "clients' CAs";
  const clientCas = readClientCas(clients);
  if (!clientCas.ok) return [...findings, { subject, state: "wrong", detail: clientCas.error, hint: null }];
  const early = whyDeferClientCas(clientCas.value, NO_CUSTOM_TLS, wallMs);
  const problems = [...(early === null ? [] : [early]), ...revocationListProblems(clientCas.value, wallMs)];
  const hint = "These CAs can issue a certificate for any role that logs in with one.";
  return problems.length === 0
    ? [...findings, { subject, state: "good", detail: clients.caFile, hint }]
    : [...findings, { subject, state: "doubtful", detail: problems.join("; "), hint: null }];
}

function examineCertificate(
  subject: string,
  files: CertificateFiles,
  certificate: Result<{ readonly endsAtMs: number }, string>,
  wallMs: number,
): HostFinding {
  if (!certificate.ok) return { subject, state: "wrong", detail: certificate.error, hint: null };
  const { endsAtMs } = certificate.value;
  const isExpiringSoon = endsAtMs < wallMs + EXPIRY_WARNING_MS;
  const detail = `${files.certificateFile}, ${endsAtMs < wallMs ? "ended" : "until"} ${new Date(endsAtMs).toISOString()}`;
  const hint = isExpiringSoon ? "Put a renewed certificate into the same files; no restart is needed." : null;
  return { subject, state: isExpiringSoon ? "doubtful" : "good", detail, hint };
}

/**
 * Checks the CA file for syslog over TLS. A member works without that file, but cannot deliver its audit
 * trail.
 */
function examineSyslogCa(caFile: string): HostFinding {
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
  const problem = whyNotExecutable(program, user);
  const subject = "hook";
  if (problem === null) return { subject, state: "good", detail: program, hint: null };
  return {
    subject,
    state: "doubtful",
    detail: problem,
    hint: "Correct [hooks]: this hook would always fail.",
  };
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
export function whyNotExecutable(program: string, user: string): string | null {
  if (!existsSync(program)) return `there is no ${program}`;
  const command = asSystemUser(user, ["test", "-f", program, "-a", "-x", program]);
  if (!command.ok) return command.error;
  return runBlocking(command.value, { deadlineMs: SHORT_PROGRAM_MS_MAX }).ok
    ? null
    : `${program} is not a program that ${user} can run`;
}
