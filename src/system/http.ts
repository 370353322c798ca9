/** Every HTTP request of the executable. Each has a limit, and says whether it may take a proxy. */
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";

/** `environment`: through the proxy of `HTTPS_PROXY` or `HTTP_PROXY`, unless `NO_PROXY` names the host. */
export type Route = "direct" | "environment";

/** A request. Redirects are answers like any other: following one could carry a credential to another host. */
export interface HttpRequest {
  readonly url: string;
  readonly route: Route | { readonly unixSocket: string };
  readonly deadlineMs: number;
  readonly signal?: AbortSignal | undefined;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Sent as JSON. */
  readonly body?: string | undefined;
  /** Absent: the host's own CAs. */
  readonly tls?: BunFetchRequestInitTLS | undefined;
  /** Without it the connection is closed, so one that was not verified never carries a later request. */
  readonly reusesConnection?: true;
  /**
   * How much of the answer is read. A number: all, up to so many bytes (default: a mebibyte). `first-chunk`: the status counts, even
   * if the body breaks off or has no end. `stream`: the body of a success is the caller's to read, and the deadline ends as it begins.
   */
  readonly reads?: number | "first-chunk" | "stream";
}

/** An answer with any status. */
export interface HttpAnswer {
  readonly status: number;
  readonly isOk: boolean;
  readonly headers: Headers;
  readonly text: string;
  /** In place of `text`, see `reads`. */
  readonly stream?: ReadableStream<Uint8Array>;
}

/** `untrusted` and `unreached` prove that nothing was sent. */
export interface HttpFailure {
  readonly kind: "untrusted" | "unreached" | "timeout" | "cancelled" | "too-large" | "broken";
  /** A clause, or the runtime's code. It quotes neither the URL nor the proxy, which can hold passwords. */
  readonly cause: string;
  /** The cause, and after it the variable that names a proxy, if one may be at fault. */
  readonly why: string;
}

const BYTES_MAX = 1024 * 1024;
const UNTRUSTED = /^(DEPTH_ZERO|UNABLE_TO|SELF_SIGNED|CERT_|ERR_TLS)/;
const UNREACHED =
  /^(ConnectionRefused|ECONNREFUSED|ENOENT|EACCES|FailedToOpenSocket|ENOTFOUND|EHOSTUNREACH|ENETUNREACH)$/;

/** Never rejects. */
export async function http(request: HttpRequest): Promise<Result<HttpAnswer, HttpFailure>> {
  const { route, body, tls, reads = BYTES_MAX } = request;
  const deadline = new AbortController();
  const timer = setTimeout(() => deadline.abort(), request.deadlineMs);
  const fail = (kind: HttpFailure["kind"], cause: string) =>
    err({ kind, cause, why: cause + proxyNote(request) });
  try {
    const response = await fetch(request.url, {
      method: request.method ?? "GET",
      headers: { ...(body === undefined ? {} : { "content-type": "application/json" }), ...request.headers },
      body: body ?? null,
      redirect: "manual",
      keepalive: request.reusesConnection === true,
      signal: AbortSignal.any([deadline.signal, ...(request.signal === undefined ? [] : [request.signal])]),
      ...(tls === undefined ? {} : { tls }),
      ...(typeof route === "object" ? { unix: route.unixSocket } : {}),
      ...(route === "environment" ? {} : { proxy: false }),
    });
    const head = { status: response.status, isOk: response.ok, headers: response.headers };
    if (reads === "first-chunk") return ok({ ...head, text: await firstChunk(response) });
    if (reads === "stream" && response.ok)
      return ok({ ...head, text: "", stream: response.body ?? new Blob().stream() });
    const text = await wholeText(response, reads === "stream" ? BYTES_MAX : reads);
    if (text === null) return fail("too-large", "its answer is too large");
    return ok({ ...head, text });
  } catch (error) {
    if (request.signal?.aborted) return fail("cancelled", "it was cancelled");
    if (deadline.signal.aborted) return fail("timeout", `no answer within ${request.deadlineMs / 1_000} s`);
    const code = codeOf(error);
    return fail(UNTRUSTED.test(code) ? "untrusted" : UNREACHED.test(code) ? "unreached" : "broken", code);
  } finally {
    clearTimeout(timer);
  }
}

/** Null: the body is longer. */
async function wholeText({ body }: Response, bytesMax: number): Promise<string | null> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body ?? []) {
    bytes += chunk.byteLength;
    if (bytes > bytesMax) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

async function firstChunk({ body }: Response): Promise<string> {
  try {
    for await (const chunk of body ?? []) return new TextDecoder().decode(chunk.subarray(0, 4_096));
    return "";
  } catch (error) {
    return `(the body broke off: ${codeOf(error)})`;
  }
}

/** The runtime's messages quote the URL, and guess at typos. */
function codeOf(error: unknown): string {
  if (!(error instanceof Error)) return messageOf(error);
  return "code" in error ? String(error.code) : error.name;
}

/** A proxy's failure looks like the server's. */
function proxyNote({ url, route }: HttpRequest): string {
  const name = url.startsWith("https:") ? "https_proxy" : "http_proxy";
  const variable = [name, name.toUpperCase()].find((each) => process.env[each]);
  if (route !== "environment" || variable === undefined) return "";
  return `; requests take the proxy of ${variable}, unless NO_PROXY names the host`;
}
