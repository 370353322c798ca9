/**
 * Every HTTP request of the executable is made in this file. Each request has a deadline, and states whether
 * it may use a proxy.
 */
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";

/**
 * How a request reaches its server. `environment` uses the proxy in `HTTPS_PROXY` or `HTTP_PROXY`, unless
 * `NO_PROXY` names the host.
 */
export type Route = "direct" | "environment";

/**
 * An HTTP request. Redirects are returned like any other response, because following one could carry a
 * credential to another host.
 */
export interface HttpRequest {
  readonly url: string;
  readonly route: Route | { readonly unixSocket: string };
  readonly deadlineMs: number;
  readonly signal?: AbortSignal | undefined;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** The body, which is sent with the content type JSON. */
  readonly body?: string | undefined;
  /** The TLS options. If absent, the host's CAs are trusted. */
  readonly tls?: BunFetchRequestInitTLS | undefined;
  /**
   * Keeps the connection open for later requests. By default the connection is closed, so that an unverified
   * connection never carries a later request.
   */
  readonly reusesConnection?: true;
  /**
   * How much of the response body is read.
   *
   * - A number: The whole body is read, up to that many bytes. The default is one mebibyte.
   * - `first-chunk`: Only the first chunk is read, so the status is returned even if the body breaks off or
   *   never ends.
   * - `stream`: The caller reads the body of a successful response, and the deadline applies only until that
   *   body starts.
   */
  readonly reads?: number | "first-chunk" | "stream";
}

/** An HTTP response with any status. */
export interface HttpAnswer {
  readonly status: number;
  readonly isOk: boolean;
  readonly headers: Headers;
  readonly text: string;
  /** The body of a successful response if `reads` is `stream`. `text` is empty in that case. */
  readonly stream?: ReadableStream<Uint8Array>;
}

/**
 * A request that got no usable response. The kinds `untrusted` and `unreached` prove that nothing was sent.
 */
export interface HttpFailure {
  readonly kind: "untrusted" | "unreached" | "timeout" | "cancelled" | "too-large" | "broken";
  /**
   * A clause that describes the failure, or Bun's error code. It quotes neither the URL nor the proxy,
   * because both can contain passwords.
   */
  readonly cause: string;
  /** The cause, followed by the name of the proxy's environment variable if a proxy may be at fault. */
  readonly why: string;
}

const DEFAULT_BODY_BYTES_MAX = 1024 * 1024;
const TLS_ERROR_CODES = /^(DEPTH_ZERO|UNABLE_TO|SELF_SIGNED|CERT_|ERR_TLS)/;
const CONNECT_ERROR_CODES =
  /^(ConnectionRefused|ECONNREFUSED|ENOENT|EACCES|FailedToOpenSocket|ENOTFOUND|EHOSTUNREACH|ENETUNREACH)$/;

/** Sends a request. The promise never rejects, because a failure is returned as a result. */
export async function http(request: HttpRequest): Promise<Result<HttpAnswer, HttpFailure>> {
  const { route, body, tls, reads = DEFAULT_BODY_BYTES_MAX } = request;
  const deadline = new AbortController();
  const timer = setTimeout(() => deadline.abort(), request.deadlineMs);
  const fail = (kind: HttpFailure["kind"], cause: string) =>
    err({ kind, cause, why: cause + proxyHint(request) });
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
    const statusAndHeaders = { status: response.status, isOk: response.ok, headers: response.headers };
    if (reads === "first-chunk") return ok({ ...statusAndHeaders, text: await firstChunk(response) });
    if (reads === "stream" && response.ok)
      return ok({ ...statusAndHeaders, text: "", stream: response.body ?? new Blob().stream() });
    const text = await readLimitedText(response, reads === "stream" ? DEFAULT_BODY_BYTES_MAX : reads);
    if (text === null) return fail("too-large", "its answer is too large");
    return ok({ ...statusAndHeaders, text });
  } catch (error) {
    if (request.signal?.aborted) return fail("cancelled", "it was cancelled");
    if (deadline.signal.aborted) return fail("timeout", `no answer within ${request.deadlineMs / 1_000} s`);
    const code = codeOf(error);
    return fail(
      TLS_ERROR_CODES.test(code) ? "untrusted" : CONNECT_ERROR_CODES.test(code) ? "unreached" : "broken",
      code,
    );
  } finally {
    clearTimeout(timer);
  }
}

/** Reads the whole body as text. Returns null if the body is longer than `bytesMax`. */
async function readLimitedText({ body }: Response, bytesMax: number): Promise<string | null> {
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

/**
 * Returns an error's code or name. Bun's messages are not used, because they quote the URL and guess at
 * typos.
 */
function codeOf(error: unknown): string {
  if (!(error instanceof Error)) return messageOf(error);
  return "code" in error ? String(error.code) : error.name;
}

/**
 * Returns a hint that the request may have used a proxy, because a proxy's failure looks like a failure of
 * the server.
 */
function proxyHint({ url, route }: HttpRequest): string {
  const name = url.startsWith("https:") ? "https_proxy" : "http_proxy";
  const variable = [name, name.toUpperCase()].find((each) => process.env[each]);
  if (route !== "environment" || variable === undefined) return "";
  return `; requests take the proxy of ${variable}, unless NO_PROXY names the host`;
}
