/**
 * The part that both content security policies share. A page may load only files from this member, and may
 * run no inline scripts.
 */
const SAME_ORIGIN_POLICY =
  "default-src 'none'; script-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
/**
 * The default content security policy. It allows inline styles and `data:` images, because Swagger UI uses
 * both.
 */
const DEFAULT_POLICY = `${SAME_ORIGIN_POLICY}; style-src 'self' 'unsafe-inline'; img-src 'self' data:`;
/**
 * This content security policy requires Trusted Types and allows no Trusted Types policy, so the browser
 * refuses to turn any string into markup.
 */
const STRICT_POLICY = `${SAME_ORIGIN_POLICY}; style-src 'self'; img-src 'self'; require-trusted-types-for 'script'; trusted-types 'none'`;

/**
 * Returns the response for a web page or one of its files, with a content security policy that lets the page
 * send no request to another host.
 */
export function pageResponse(body: string | Blob, contentType: string, status = 200): Response {
  const headers = { "content-type": contentType, "content-security-policy": DEFAULT_POLICY };
  return new Response(body, { status, headers });
}

/**
 * Returns the response for a page that shows user-supplied text to somebody who is signed in, with the strict
 * content security policy.
 */
export function strictPageResponse(body: string, contentType: string): Response {
  return new Response(body, {
    headers: { "content-type": contentType, "content-security-policy": STRICT_POLICY },
  });
}
