/**
 * Parses the path and the query of a request. Never throws.
 *
 * The host is ignored, and may be missing, because load balancers use HTTP/1.0 without a `Host` header. Bun's
 * `url` is only a path in that case, and it is invalid if the header is invalid.
 */
export function parseRequestUrl(url: string): URL {
  return new URL(`http://localhost/${url.replace(/^[a-z]+:\/\/[^/?#]*/i, "").replace(/^\//, "")}`);
}
