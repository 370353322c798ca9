/**
 * The path and the query of a request. Never throws.
 *
 * The host does not matter and may be missing: load balancers use HTTP/1.0 without `Host`. The runtime's `url` is
 * only a path then, or invalid if the header is.
 */
export function targetOf(url: string): URL {
  return new URL(`http://localhost/${url.replace(/^[a-z]+:\/\/[^/?#]*/i, "").replace(/^\//, "")}`);
}
