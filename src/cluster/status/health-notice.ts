/**
 * What a member sends to its supervisor, so that the supervisor can answer load balancers while the member
 * does not.
 */
import type { HealthView } from "./health.ts";

/**
 * The ports on which a member answers load balancers. The supervisor outlives the member, and answers on the
 * same ports, with the same certificates, while the member does not.
 */
export interface HealthEndpoints {
  /** The port with TLS, or null if there is none. */
  readonly secure: {
    readonly hostname: string;
    readonly port: number;
    readonly certificates: readonly PortCertificate[];
  } | null;
  /** The port without TLS, or null if there is none. */
  readonly plain: { readonly hostname: string; readonly port: number } | null;
  /** The path of the member's executable. A supervisor of the previous release requires it, and nobody reads it. */
  readonly program: string;
}

export interface PortCertificate {
  readonly cert: string;
  readonly key: string;
  /**
   * The certificate is presented only to clients that ask for this name (SNI). If absent, it is presented to
   * every client.
   */
  readonly serverName?: string;
}

/**
 * Which messages the supervisor takes as evidence that the member is alive: only health `notices`, or also
 * the member's requests for a supervisor report (`looks`). `nothing` means that the supervisor shares no
 * port, or not yet.
 */
export type LivenessSource = "nothing" | "notices" | "looks";

/** The data for health checks that the member sends to its supervisor at each change. */
export interface HealthNotice {
  readonly view: HealthView | null;
  /** The further fields of the response to a GET request. */
  readonly body: Readonly<Record<string, unknown>>;
}
