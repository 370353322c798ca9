/** Only the member's own files, and no inline scripts. */
const OWN_FILES =
  "default-src 'none'; script-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
/** Swagger UI sets inline styles and uses data: images. */
const POLICY = `${OWN_FILES}; style-src 'self' 'unsafe-inline'; img-src 'self' data:`;
/** With trusted types and no policy that makes them, a browser refuses to turn any string into markup. */
const STRICT_POLICY = `${OWN_FILES}; style-src 'self'; img-src 'self'; require-trusted-types-for 'script'; trusted-types 'none'`;

/** A page or one of its files, with a policy that lets no request leave the host. */
export function page(body: string | Blob, type: string, status = 200): Response {
  const headers = { "content-type": type, "content-security-policy": POLICY };
  return new Response(body, { status, headers });
}

/** The same for a page that shows users' text to somebody who is signed in. */
export function strictPage(body: string, type: string): Response {
  return new Response(body, { headers: { "content-type": type, "content-security-policy": STRICT_POLICY } });
}
