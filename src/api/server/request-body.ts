import type { Clock } from "../../base/clock.ts";
import { countJsonEntries, parseJson, TOO_DEEP_MESSAGE, TooDeepError } from "../../base/nesting.ts";
import { decodeText } from "../../base/plain-text.ts";
import { DeadlineExceeded, within } from "../../base/within.ts";
import type { BodyLimits } from "../http/body-limits.ts";
import type { Endpoint } from "../http/endpoint.ts";
import { ApiProblem, invalidInput } from "../http/problem.ts";

/**
 * The time limit for receiving a body, so that a client that sends single bytes cannot hold a connection
 * forever.
 */
const BODY_DEADLINE_MS = 30_000;

/** The format and the limits of the body that a route accepts from a caller. */
export interface AcceptedBody {
  readonly takes?: Endpoint["takes"];
  readonly limits: BodyLimits;
}

/** A JSON object, both as text and as a parsed value. */
export interface JsonBody {
  readonly text: string;
  readonly value: object;
}

/**
 * Calls `readJsonBody` with a time limit.
 * @throws {ApiProblem} 408 if the limit is reached, and whatever `readJsonBody` throws.
 */
export async function readBodyWithDeadline(
  { clock }: { readonly clock: Clock },
  request: Request,
  accepted: AcceptedBody,
): Promise<JsonBody> {
  try {
    return await within(readJsonBody(request, accepted), BODY_DEADLINE_MS, { clock, what: "the body" });
  } catch (error) {
    if (!(error instanceof DeadlineExceeded)) throw error;
    throw new ApiProblem({
      status: 408,
      code: "body-too-slow",
      detail: `The body did not arrive within ${BODY_DEADLINE_MS / 1000} seconds; nothing was done.`,
      headers: { connection: "close" },
    });
  }
}

/**
 * Reads a JSON body. An empty body is treated as `{}`, so that `curl -X POST` works. So is `null`, which
 * Ansible and generated clients send when they have no body. A PUT of `null` is refused: whoever writes back the
 * `wish` of a pending drop would cancel that drop.
 *
 * @throws {ApiProblem} 413 if the body is too large (even without a Content-Length), 415 if it has another
 * content type, 400 if it is invalid or nested too deeply, and 422 if it is not an object.
 */
async function readJsonBody(request: Request, { takes, limits }: AcceptedBody): Promise<JsonBody> {
  if (Number(request.headers.get("content-length") ?? 0) > limits.bytes) throw tooLarge(limits, "bytes");
  const text = await readBounded(request, limits);
  if (text.trim() === "") return emptyBody();
  const type = (request.headers.get("content-type") ?? "").split(";")[0]?.trim().toLowerCase();
  if (type === "text/plain" && takes === "text") return { text: JSON.stringify({ text }), value: { text } };
  if (type !== "application/json") {
    throw new ApiProblem({
      status: 415,
      code: "not-json",
      detail: "The request's Content-Type is not JSON.",
      hint: "Send 'Content-Type: application/json'.",
    });
  }
  const value = parseBody(text, limits);
  if (value === null && request.method !== "PUT") return emptyBody();
  if (value === null || typeof value !== "object" || Array.isArray(value))
    throw invalidInput("The body must be a JSON object.");
  return { text, value };
}

const emptyBody = (): JsonBody => ({ text: "{}", value: {} });

/**
 * Parses the text of a body.
 * @throws {ApiProblem} 400 if the JSON is invalid or nested too deeply, and 413 if it has too many entries.
 */
function parseBody(text: string, limits: BodyLimits): unknown {
  try {
    if (countJsonEntries(text) <= limits.entries) return parseJson(text);
  } catch (error) {
    if (!(error instanceof TooDeepError))
      throw new ApiProblem({ status: 400, code: "bad-json", detail: "The body is not valid JSON." });
    throw new ApiProblem({
      status: 400,
      code: "body-too-deep",
      detail: `The body ${TOO_DEEP_MESSAGE}; nothing was done.`,
      hint: "No request has that many lists and objects inside each other. /openapi.json describes the expected request.",
    });
  }
  throw tooLarge(limits, "entries");
}

async function readBounded(request: Request, limits: BodyLimits): Promise<string> {
  if (request.body === null) return "";
  const hasLength = request.headers.has("content-length");
  const text = decodeText(
    hasLength ? new Uint8Array(await request.arrayBuffer()) : await readChunks(request.body, limits),
  );
  if (text.ok) return text.value;
  throw new ApiProblem({ status: 400, code: "not-utf8", detail: `The body ${text.error}.` });
}

/**
 * Reads a body that has no Content-Length, and checks the size limit while the body arrives.
 * @throws {ApiProblem} 413 if the body is too large.
 */
async function readChunks(body: ReadableStream<Uint8Array>, limits: BodyLimits): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of body) {
    length += chunk.byteLength;
    if (length > limits.bytes) throw tooLarge(limits, "bytes");
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

function tooLarge(limits: BodyLimits, measure: "bytes" | "entries"): ApiProblem {
  const { bytes, entries, refusal } = limits;
  return new ApiProblem({
    status: 413,
    code: "body-too-large",
    detail:
      measure === "bytes"
        ? `The body is larger than ${bytes} bytes; nothing was done.`
        : `The body has more than ${entries} entries (fields, and items of lists); nothing was done.`,
    hint: "Make the change in several smaller steps.",
    // Closing the connection avoids receiving the rest of the body. If the limits define a `refusal` instead,
    // the connection stays open as for every 403, so that a client that is still sending can read the
    // response.
    ...(refusal ?? (measure === "bytes" && { headers: { connection: "close" } })),
  });
}
