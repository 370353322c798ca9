/** Sends encrypted questions between hosts over the API, before they have certificates to trust. */

import { lookup } from "node:dns/promises";
import { messageOf } from "../base/message-of.ts";
import { jsonObjectIn } from "../base/nesting.ts";
import { err, ok, type Result } from "../base/result.ts";
import { http, type Route } from "../system/http.ts";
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
  route: Route = "direct",
): Promise<Result<Answer, string>> {
  const asked = seal.close(JSON.stringify(question), QUESTION);
  const answered = await http({
    url: `https://${address}${PATH}?question=${asked}`,
    route,
    deadlineMs: DEADLINE_MS,
    // The encryption proves who answers, so the certificate does not matter.
    tls: { rejectUnauthorized: false },
  });
  if (!answered.ok) return err(`nothing answers (${answered.error.why})`);
  const { isOk, status, text } = answered.value;
  const { answer, detail, code } = jsonObjectIn<Record<string, unknown>>(text) ?? {};
  if (question.kind === "link" && code === "cluster-secret-unknown")
    return err(
      `it does not know the link's secret: it needs init = "auto", and a spec file that has this 'follow' with the same secret. 'guacamole doctor' there checks the file`,
    );
  if (!isOk && typeof detail === "string") return err(detail.replace(/\.$/, ""));
  if (!isOk || typeof answer !== "string")
    return err(`something other than guacamole answers (HTTP ${status})`);
  const opened = seal.open(answer, asked);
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
