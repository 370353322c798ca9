/**
 * Posts notifications to a webhook, signed as Standard Webhooks specifies. No message from this file contains
 * the URL or the secret.
 */
import { createHmac } from "node:crypto";
import { unescape as percentDecoded } from "node:querystring";
import { type DeliveryResult, type Receiver, receiverId } from "../../agent/monitoring/receiver.ts";
import type { Clock } from "../../base/clock.ts";
import { certificatesIn } from "../../base/pem.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { Notification } from "../../cluster/monitoring/notification.ts";
import type { WebhookConfig } from "../../config/notify-config.ts";
import { readTextFile } from "../../disk/text-file.ts";
import { http } from "../../system/http.ts";

const TIMEOUT_MS = 10_000;
/** A signing secret: 24 to 64 bytes in base64, with an optional prefix. */
const SECRET_FORMAT = /^(?:whsec_)?([A-Za-z0-9+/]{32,86}={0,2})$/;
/** Two secrets are allowed, so that the old and the new one both sign during a rotation. */
const SECRETS_MAX = 2;
const REPORTED_BODY_CHARACTERS_MAX = 200;
/** The statuses with which a server or its proxy says that it is busy or down, whatever the request contains. */
const UNAVAILABLE_STATUSES: ReadonlySet<number> = new Set([408, 429, 503, 504]);

interface WebhookFiles {
  readonly secrets: readonly Buffer[];
  readonly authorities: string | null;
}

/**
 * Returns the receiver for a webhook. Its secret and CA files are read for each attempt, so they can be
 * replaced without a restart.
 */
export function webhook(config: WebhookConfig, clock: Clock): Receiver {
  return {
    id: receiverId("webhook", config.url),
    kind: "webhook",
    async send(notification, stopSignal) {
      const files = readWebhookFiles(config);
      if (!files.ok) return { isOk: false, isUnavailable: true, detail: files.error };
      return post(config.url, files.value, notification, clock.wallMs(), stopSignal);
    },
  };
}

/**
 * Reads the signing secrets and the CA certificates. An error names the file, but quotes none of its
 * contents.
 */
export function readWebhookFiles({ secretFile, caFile }: WebhookConfig): Result<WebhookFiles, string> {
  const secrets = secretFile === null ? ok([]) : readSecrets(secretFile);
  if (!secrets.ok) return secrets;
  if (caFile === null) return ok({ secrets: secrets.value, authorities: null });
  const text = readTextFile(caFile);
  if (!text.ok) return text;
  const certificates = certificatesIn(text.value);
  if (!certificates.ok) return err(`${caFile} ${certificates.error}`);
  return ok({ secrets: secrets.value, authorities: certificates.value.join("") });
}

function readSecrets(file: string): Result<readonly Buffer[], string> {
  const text = readTextFile(file);
  if (!text.ok) return text;
  const lines = text.value.trim().split(/\s+/);
  const secrets = lines.flatMap((line) => SECRET_FORMAT.exec(line)?.[1] ?? []);
  if (secrets.length < lines.length || secrets.length > SECRETS_MAX)
    return err(
      `${file} must have one or two lines, each with 24 to 64 bytes in base64: 'openssl rand -base64 32' makes one`,
    );
  return ok(secrets.map((secret) => Buffer.from(secret, "base64")));
}

async function post(
  target: string,
  { secrets, authorities }: WebhookFiles,
  notification: Notification,
  wallMs: number,
  signal: AbortSignal,
): Promise<DeliveryResult> {
  const { id } = notification;
  const body = JSON.stringify({ ...notification, text: escapeForChat(notification.text) });
  const timestamp = String(Math.floor(wallMs / 1_000));
  const sign = (secret: Buffer) =>
    `v1,${createHmac("sha256", secret).update(`${id}.${timestamp}.${body}`).digest("base64")}`;
  const url = new URL(target);
  const login = percentDecoded(`${url.username}:${url.password}`);
  url.username = "";
  url.password = "";
  const answer = await http({
    url: url.href,
    route: "environment",
    deadlineMs: TIMEOUT_MS,
    signal,
    method: "POST",
    headers: {
      "user-agent": "guacamole",
      "webhook-id": id,
      "webhook-timestamp": timestamp,
      ...(secrets.length === 0 ? {} : { "webhook-signature": secrets.map(sign).join(" ") }),
      ...(login === ":" ? {} : { authorization: `Basic ${Buffer.from(login).toString("base64")}` }),
    },
    body,
    tls: authorities === null ? undefined : { ca: authorities },
    reads: "first-chunk",
  });
  if (!answer.ok) {
    const { kind, cause, why } = answer.error;
    return {
      isOk: false,
      isUnavailable: true,
      detail: kind === "timeout" ? why : why.replace(cause, `the request failed (${cause})`),
    };
  }
  const { isOk, status, text } = answer.value;
  const detail = `HTTP ${status}${status >= 300 && status < 400 ? ", and redirects are not followed" : ""}`;
  const responseText = withoutUrlParts(target, text)
    .replace(/[\p{Cc}\s]+/gu, " ")
    .trim();
  return {
    isOk,
    detail,
    ...(UNAVAILABLE_STATUSES.has(status) ? { isUnavailable: true } : {}),
    ...(responseText === ""
      ? {}
      : { body: responseText.slice(0, REPORTED_BODY_CHARACTERS_MAX).toWellFormed() }),
  };
}

/**
 * Escapes the characters that chat services interpret. A user's text, such as the reason for a pause, must
 * not become a link or notify a whole channel.
 */
function escapeForChat(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}

/**
 * Removes the parts of the webhook's URL from a response, because servers quote a path that they do not know,
 * and the URL is a secret.
 */
function withoutUrlParts(url: string, text: string): string {
  const parts = url.split(/[/?&=:@#]/).filter((part) => part.length >= 6);
  return [...parts, ...parts.map((part) => percentDecoded(part))].reduce(
    (rest, part) => rest.replaceAll(part, "…"),
    text,
  );
}
