/** Sends encrypted questions between hosts over the API, before they have certificates to trust. */

import { lookup } from "node:dns/promises";
import { messageOf } from "../base/message-of.ts";
import { parseJson } from "../base/nesting.ts";
import { err, ok, type Result } from "../base/result.ts";
import { whyNoAnswer } from "../base/why-no-answer.ts";
import { type Answer, parseAnswer, parseQuestion, type Question } from "./presence.ts";
import type { Seal } from "./sealed.ts";

const DEADLINE_MS = 5_000;
const PATH = "/v1/members/meet";
/** Labels for the encryption. The label of an answer includes its question, so an answer fits only that one. */
const QUESTION = "question";

/**
 * @param address host:port of an API. The error says why there is no answer. It ends a sentence that starts with the
 *   address.
 */
export async function askMember(
  seal: Seal,
  address: string,
  question: Question,
): Promise<Result<Answer, string>> {
  const asked = seal.close(JSON.stringify(question), QUESTION);
  let answered: string;
  try {
    const response = await fetch(`https://${address}${PATH}?question=${asked}`, {
      // The encryption proves who answers, so the certificate does not matter.
      tls: { rejectUnauthorized: false },
      redirect: "error",
      keepalive: false,
      signal: AbortSignal.timeout(DEADLINE_MS),
    });
    const text = await response.text();
    if (!response.ok) return err(whyRefused(response.status, text));
    answered = (parseJson(text) as { answer: string }).answer;
  } catch (error) {
    return err(`nothing answers (${whyNoAnswer(error)})`);
  }
  const opened = seal.open(answered, asked);
  return opened === null ? err("the host that answers has another [cluster] secret") : parseAnswer(opened);
}

/** Answers a question. Null: the sender's secret differs. */
export async function answerSealed(
  seal: Seal,
  asked: string,
  answer: (question: Question) => Promise<Answer>,
): Promise<string | null> {
  const opened = seal.open(asked, QUESTION);
  if (opened === null) return null;
  const question = parseQuestion(opened);
  const answered = question.ok
    ? await answer(question.value)
    : ({ kind: "refused", why: question.error } as const);
  return seal.close(JSON.stringify(answered), asked);
}

/**
 * All addresses of a name. IPv6 addresses count only if there are no IPv4 ones, as for the host's own address.
 *
 * @returns an error instead of an address if the name is unknown.
 */
export async function resolveAddresses(
  host: string,
  port: number,
): Promise<Result<readonly string[], string>> {
  try {
    const found = await lookup(host, { all: true });
    const first = found.filter(({ family }) => family === 4);
    const addresses = (first.length > 0 ? first : found).map(({ address }) =>
      address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`,
    );
    return ok(addresses);
  } catch (error) {
    return err(`the name cannot be resolved: ${messageOf(error)}`);
  }
}

function whyRefused(status: number, text: string): string {
  try {
    const { detail } = parseJson(text) as { readonly detail?: unknown };
    if (typeof detail === "string") return detail.replace(/\.$/, "");
  } catch {
    // The body is not a problem document, so only the status is known.
  }
  return `something other than guacamole answers (HTTP ${status})`;
}
