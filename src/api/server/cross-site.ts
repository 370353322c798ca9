/**
 * A browser sends its user's client certificate with every request, including those that a page of another site
 * starts. Such a page must not change anything.
 */
import { ApiProblem } from "../http/problem.ts";

const SAFE: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);
/** `none`: the user opened the address directly. */
const OWN_SITE: ReadonlySet<string> = new Set(["same-origin", "none"]);

/**
 * @throws {ApiProblem} 403 for a write that a page of another site started. Programs other than browsers send none of
 *   these headers.
 */
export function refuseCrossSite({ method, headers }: Request): void {
  if (SAFE.has(method)) return;
  const site = headers.get("sec-fetch-site");
  const isForeign = site === null ? isForeignOrigin(headers) : !OWN_SITE.has(site);
  if (!isForeign) return;
  throw new ApiProblem({
    status: 403,
    code: "cross-site",
    detail: "A web page of another site sent this request. Nothing was changed.",
    hint: "Use the Swagger UI of this member, or a program.",
  });
}

/** Older browsers send only the page's origin. */
function isForeignOrigin(headers: Headers): boolean {
  const origin = headers.get("origin");
  if (origin === null) return false;
  return !URL.canParse(origin) || new URL(origin).host !== headers.get("host");
}
