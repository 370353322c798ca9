/**
 * Sends encrypted bootstrap requests between hosts over the API, and answers them, before the hosts have
 * certificates that they could trust.
 */

import { lookup } from "node:dns/promises";
import { messageOf } from "../base/message-of.ts";
import { parseJsonObject } from "../base/nesting.ts";
import { err, ok, type Result } from "../base/result.ts";
import { http, type Route } from "../system/http.ts";
import { type Answer, type BootstrapRequest, parseAnswer, parseBootstrapRequest } from "./presence.ts";
import type { SharedSecretCipher } from "./sealed.ts";

const DEADLINE_MS = 5_000;
const BOOTSTRAP_REQUEST_PATH = "/v1/members/meet";
/**
 * The additional authenticated data (AES-GCM) with which requests are encrypted. For an answer that data is
 * the encrypted request itself, so an answer is valid for only that request.
 */
const REQUEST_AUTHENTICATED_DATA = "question";

/**
 * Sends an encrypted bootstrap request to another host, and decrypts the answer. The error says why there is
 * no answer, worded to follow the address in a sentence.
 * @param address the host:port of the other host's API.
 */
export async function sendBootstrapRequest(
  seal: SharedSecretCipher,
  address: string,
  question: BootstrapRequest,
  route: Route = "direct",
): Promise<Result<Answer, string>> {
  const sealedQuestion = seal.encrypt(JSON.stringify(question), REQUEST_AUTHENTICATED_DATA);
  const response = await http({
    url: `https://${address}${BOOTSTRAP_REQUEST_PATH}?question=${sealedQuestion}`,
    route,
    deadlineMs: DEADLINE_MS,
    // The encryption with the shared secret authenticates the answering host, so the TLS certificate is not
    // verified.
    tls: { rejectUnauthorized: false },
  });
  if (!response.ok) return err(`nothing answers (${response.error.why})`);
  const { isOk, status, text } = response.value;
  const { answer, detail, code } = parseJsonObject<Record<string, unknown>>(text) ?? {};
  if (question.kind === "link" && code === "cluster-secret-unknown")
    return err(
      `it does not know the link's secret: it needs init = "auto", and a spec file that has this 'follow' with the same secret. 'guacamole doctor' there checks the file`,
    );
  if (!isOk && typeof detail === "string") return err(detail.replace(/\.$/, ""));
  if (!isOk || typeof answer !== "string")
    return err(`something other than guacamole answers (HTTP ${status})`);
  const decrypted = seal.decrypt(answer, sealedQuestion);
  return decrypted === null
    ? err("the host that answers has another [cluster] secret")
    : parseAnswer(decrypted);
}

/**
 * Decrypts a bootstrap request, and returns the encrypted answer. Returns null if the sender has another
 * secret.
 */
export async function answerBootstrapRequest(
  seal: SharedSecretCipher,
  sealedQuestion: string,
  answer: (question: BootstrapRequest) => Promise<Answer>,
): Promise<string | null> {
  const decrypted = seal.decrypt(sealedQuestion, REQUEST_AUTHENTICATED_DATA);
  if (decrypted === null) return null;
  const question = parseBootstrapRequest(decrypted);
  const plainAnswer = question.ok
    ? await answer(question.value)
    : ({ kind: "refused", why: question.error } as const);
  return seal.encrypt(JSON.stringify(plainAnswer), sealedQuestion);
}

/**
 * Resolves a host name to all its addresses. IPv6 addresses are used only if there are no IPv4 addresses,
 * which is also the rule for the host's own address.
 *
 * @returns an error if the name cannot be resolved.
 */
export async function resolveAddresses(
  host: string,
  port: number,
): Promise<Result<readonly string[], string>> {
  try {
    const records = await lookup(host, { all: true });
    const ipv4Records = records.filter(({ family }) => family === 4);
    const addresses = (ipv4Records.length > 0 ? ipv4Records : records).map(({ address }) =>
      address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`,
    );
    return ok(addresses);
  } catch (error) {
    return err(`the name cannot be resolved: ${messageOf(error)}`);
  }
}
