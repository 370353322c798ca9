/** Reads `[notify]` and `[hooks] on-event` of the host's configuration file. */
import { EVENT_SENTENCES } from "../api/history/event-sentences.ts";
import { matchesEventName, type NotificationFilter } from "../api/monitoring/notification.ts";
import { mostSimilarName } from "../base/nearest.ts";
import { SEVERITIES } from "../cluster/monitoring/warning-codes.ts";
import type { ConfigKeyReader } from "./config-keys.ts";

/**
 * This host's receivers of notifications, and the filter for their events. At least one receiver is not null.
 */
export interface NotifyConfig extends NotificationFilter {
  readonly webhook: WebhookConfig | null;
  readonly hook: EventHookConfig | null;
}

export interface WebhookConfig {
  /** The URL often contains a secret, so no message may include it. */
  readonly url: string;
  /** The file with the secret that signs each request. If null, requests are not signed. */
  readonly secretFile: string | null;
  /** The file with the CAs that verify the receiver. If null, the default CAs are trusted. */
  readonly caFile: string | null;
}

export interface EventHookConfig {
  readonly program: string;
  readonly timeoutMs: number;
}

const URL_LENGTH_MAX = 2_000;

/** Returns null if the file configures no receiver. */
export function buildNotify(keys: ConfigKeyReader, hookTimeoutMs: number): NotifyConfig | null {
  const program = pathOrNull(keys, "hooks.on-event");
  const hook = program === null ? null : { program, timeoutMs: hookTimeoutMs };
  const webhook = buildWebhook(keys);
  const eventFilter = buildEventFilter(keys);
  return hook === null && webhook === null ? null : { ...eventFilter, webhook, hook };
}

function pathOrNull(keys: ConfigKeyReader, key: string): string | null {
  return keys.text(key) === null ? null : keys.path(key, "");
}

function buildWebhook(keys: ConfigKeyReader): WebhookConfig | null {
  const urlText = keys.text("notify.webhook-url");
  const secretFile = pathOrNull(keys, "notify.webhook-secret-file");
  const caFile = pathOrNull(keys, "notify.webhook-ca-file");
  if (urlText === null) {
    if (secretFile !== null || caFile !== null)
      keys.fail("notify.webhook-url", "is needed with the webhook's files");
    return null;
  }
  const url = urlText.length > URL_LENGTH_MAX || /\s/.test(urlText) ? null : URL.parse(urlText);
  if (url === null || !["http:", "https:"].includes(url.protocol)) {
    keys.fail(
      "notify.webhook-url",
      `must be a URL that begins with https:// or http://, without blanks, of at most ${URL_LENGTH_MAX} characters`,
    );
    return null;
  }
  if (caFile !== null && url.protocol !== "https:")
    keys.fail("notify.webhook-ca-file", "is for https:// only");
  return { url: url.href, secretFile, caFile };
}

function buildEventFilter(keys: ConfigKeyReader): NotificationFilter {
  const events = keys.list("notify.events");
  const names = Object.keys(EVENT_SENTENCES);
  for (const pattern of events.filter((each) => !names.some((name) => matchesEventName(each, name)))) {
    const guess = mostSimilarName(pattern.slice(0, 80), names);
    const hint =
      guess === null
        ? 'write names of events, such as "primary.promoted" or "warning.*"'
        : `did you mean '${guess}'?`;
    keys.fail("notify.events", `has '${pattern.slice(0, 80)}', which matches no event: ${hint}`);
  }
  const severityText = keys.text("notify.min-severity") ?? "info";
  const minSeverity = SEVERITIES.find((each) => each === severityText);
  if (minSeverity === undefined) keys.fail("notify.min-severity", `must be one of ${SEVERITIES.join(", ")}`);
  return { events, minSeverity: minSeverity ?? "info" };
}
