/** Only the member's own files, and no inline scripts. Swagger UI sets inline styles and uses data: images. */
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/** A page or one of its files, with a policy that lets no request leave the host. */
export function page(body: string | Blob, type: string, status = 200): Response {
  const headers = { "content-type": type, "content-security-policy": POLICY };
  return new Response(body, { status, headers });
}
