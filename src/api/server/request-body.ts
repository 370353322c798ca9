import type { Clock } from "../../base/clock.ts";
import { countContainers, parseJson, TOO_DEEP, TooDeepError } from "../../base/nesting.ts";
import { decodeText } from "../../base/plain-text.ts";
import { DeadlineExceeded, within } from "../../base/within.ts";
import type { Endpoint } from "../http/endpoint.ts";
import { ApiProblem } from "../http/problem.ts";
import { SPEC_BYTES_MAX } from "../http/spec-size.ts";

/** The limit of most routes. None of their bodies comes near it. */
export const BODY_BYTES_MAX = 1024 * 1024;
/** The limit without a token. Only requests to join arrive like that, and they need less than a quarter of it. */
const STRANGER_BYTES_MAX = 32 * 1024;
/** An empty list is two bytes of text and a hundred of memory. A spec of the largest size has fewer. */
const CONTAINERS_MAX = 2_000_000;
/** So that a client that sends single bytes cannot hold a connection for ever. */
const BODY_DEADLINE_MS = 30_000;

/** What a route accepts besides JSON of the usual size. */
export interface TakenBody {
  readonly takes?: Endpoint["takes"];
  /** The route needs no token, so the body must be small. */
  readonly isFromStranger?: boolean | undefined;
}

/** A JSON object, as text and parsed. */
export interface JsonBody {
  readonly text: string;
  readonly value: object;
}

/** `readJsonBody` with a time limit. @throws {ApiProblem} 408 after that time, and as `readJsonBody` does. */
export async function readInTime(
  { clock }: { readonly clock: Clock },
  request: Request,
  taken: TakenBody = {},
): Promise<JsonBody> {
  try {
    return await within(readJsonBody(request, taken), BODY_DEADLINE_MS, { clock, what: "the body" });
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
 * Reads a JSON body. An empty one counts as `{}`, so that `curl -X POST` works.
 *
 * @throws {ApiProblem} 413 too large (also without a length), 415 another type, 400 invalid or too deep, 422 not an object.
 */
async function readJsonBody(
  request: Request,
  { takes, isFromStranger = false }: TakenBody,
): Promise<JsonBody> {
  const bytesMax = isFromStranger ? STRANGER_BYTES_MAX : takes === "spec" ? SPEC_BYTES_MAX : BODY_BYTES_MAX;
  if (Number(request.headers.get("content-length") ?? 0) > bytesMax) throw tooLarge(bytesMax);
  const text = await readBounded(request, bytesMax);
  if (text.trim() === "") return { text: "{}", value: {} };
  const type = (request.headers.get("content-type") ?? "").split(";")[0]?.trim().toLowerCase();
  if (type === "text/plain" && takes === "text") return { text: JSON.stringify({ text }), value: { text } };
  if (type !== "application/json") {
    throw new ApiProblem({
      status: 415,
      code: "not-json",
      detail: "The body must be JSON and say so.",
      hint: "Send 'Content-Type: application/json'.",
    });
  }
  const value = parseBody(text);
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new ApiProblem({ status: 422, code: "invalid-request", detail: "The body must be a JSON object." });
  return { text, value };
}

/** @throws {ApiProblem} 400 for JSON that is invalid or too deep, 413 for too many lists and objects. */
function parseBody(text: string): unknown {
  try {
    if (countContainers(text) <= CONTAINERS_MAX) return parseJson(text);
  } catch (error) {
    if (!(error instanceof TooDeepError))
      throw new ApiProblem({ status: 400, code: "bad-json", detail: "The body is not valid JSON." });
    throw new ApiProblem({
      status: 400,
      code: "body-too-deep",
      detail: `The body ${TOO_DEEP}; nothing was done.`,
      hint: "No request has that many lists and objects inside each other. /openapi.json describes the expected request.",
    });
  }
  throw new ApiProblem({
    status: 413,
    code: "body-too-large",
    detail: `The body has more than ${CONTAINERS_MAX} lists and objects; nothing was done.`,
    hint: "Send the sections of the spec one by one.",
  });
}

async function readBounded(request: Request, bytesMax: number): Promise<string> {
  if (request.body === null) return "";
  const hasLength = request.headers.has("content-length");
  const text = decodeText(
    hasLength ? new Uint8Array(await request.arrayBuffer()) : await readChunks(request.body, bytesMax),
  );
  if (text.ok) return text.value;
  throw new ApiProblem({ status: 400, code: "not-utf8", detail: `The body ${text.error}.` });
}

/** Without a declared length the limit is checked while the body arrives. @throws {ApiProblem} 413 */
async function readChunks(body: ReadableStream<Uint8Array>, bytesMax: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of body) {
    length += chunk.byteLength;
    if (length > bytesMax) throw tooLarge(bytesMax);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

function tooLarge(bytesMax: number): ApiProblem {
  return new ApiProblem({
    status: 413,
    code: "body-too-large",
    detail: `The body is larger than ${bytesMax} bytes.`,
    // The rest of the body is not read, so the connection cannot be used again.
    headers: { connection: "close" },
  });
}
