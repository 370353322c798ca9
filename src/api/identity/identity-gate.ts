import type { Result } from "../../base/result.ts";
import { type IdentityProvider, providersOf } from "../../cluster/identity/identity.ts";
import { bearerIn, type Caller, expiredToken, invalidToken } from "../http/access.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { identifyByToken, isSignedToken, type TokenIdentity, type TokenRefusal } from "./identity-token.ts";
import { IssuerKeys } from "./issuer-keys.ts";
import { callerByCertificate, type PresentedCertificate } from "./presented-certificate.ts";

/**
 * Authenticates callers by a token of an identity provider, or by a client certificate
 * (`roadmap/0014-identity.md`).
 */
export class IdentityAuthenticator {
  readonly #ports: ApiPorts;
  readonly keys: IssuerKeys;
  #lastProviders: readonly IdentityProvider[] = [];

  constructor(ports: ApiPorts) {
    this.#ports = ports;
    this.keys = new IssuerKeys(ports.clock, ports.log);
  }

  /**
   * Authenticates a request by its identity provider's token, or by the connection's client certificate if
   * the request has no `Authorization` header.
   *
   * @param certificate the connection's verified client certificate.
   * @returns null if neither applies, as for a request with one of guacamole's own tokens.
   * @throws {ApiProblem} (as a rejection) 401 for an invalid or expired token or certificate, and 503 if the
   * provider's keys are missing.
   */
  authenticate(
    authorization: string | null,
    certificate: PresentedCertificate | null,
  ): Promise<Caller> | null {
    if (certificate !== null && (authorization === null || authorization === ""))
      return this.#callerFromCertificate(certificate);
    const bearer = bearerIn(authorization);
    return bearer === null || !isSignedToken(bearer) ? null : this.#callerFromToken(bearer);
  }

  async #callerFromToken(token: string): Promise<Caller> {
    // The settings are read before the `await`, because they may change while the token is being checked.
    const settings = this.#ports.consensus()?.state.spec.identity;
    const identified = await this.check(token);
    if (!identified.ok) throw problemOf(identified.error);
    const { by, name, scopes, endsAtMs } = identified.value;
    return { by, scopes, vouched: { settings, endsAtMs }, ...(name === null ? {} : { name }) };
  }

  async #callerFromCertificate(certificate: PresentedCertificate): Promise<Caller> {
    const { consensus, clock } = this.#ports;
    const settings = consensus()?.state.spec.identity;
    const caller = callerByCertificate(certificate, settings, clock.wallMs());
    return { ...caller, vouched: { settings, endsAtMs: certificate.notAfterMs } };
  }

  /** Checks a token against the configured providers. */
  check(token: string): Promise<Result<TokenIdentity, TokenRefusal>> {
    return identifyByToken(token, this.#providers(), this.keys, this.#ports.clock.wallMs());
  }

  #providers(): readonly IdentityProvider[] {
    const state = this.#ports.consensus()?.state;
    const providers = state === undefined ? [] : providersOf(state.spec);
    if (providers !== this.#lastProviders) this.keys.keepOnly(providers);
    this.#lastProviders = providers;
    return providers;
  }
}

function problemOf({ kind, why, by }: TokenRefusal): ApiProblem {
  if (kind === "invalid") return invalidToken(by, why);
  if (kind === "expired") return expiredToken(by, "Get a new one from its identity provider.", why);
  return new ApiProblem({
    status: 503,
    code: "identity-provider-unavailable",
    detail: "This token cannot be checked now: its issuer's keys could not be loaded.",
    hint: "Try again in 30 s. Meanwhile, use one of guacamole's own tokens, or the local socket on a member's host.",
    headers: { "retry-after": "30" },
    by,
    why,
  });
}
