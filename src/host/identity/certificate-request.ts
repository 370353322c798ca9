import { createKeyAndRequest, createRequestForKey } from "../../peer/certificates.ts";

/**
 * Creates a certificate request for the command line, with the existing private key, or with a new key if
 * there is none.
 */
export async function certificateRequest(
  commonName: string,
  presentKeyPem: string | null,
): Promise<{ readonly privateKeyPem: string; readonly csrPem: string }> {
  if (presentKeyPem === null) return createKeyAndRequest(commonName);
  return { privateKeyPem: presentKeyPem, csrPem: await createRequestForKey(commonName, presentKeyPem) };
}
