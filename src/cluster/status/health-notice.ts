import type { HealthView } from "./health.ts";

/**
 * Where a member answers load balancers. Its supervisor, which outlives it, answers on the same ports, with the same certificates, while
 * the member does not.
 */
export interface HealthPlace {
  readonly secure: {
    readonly hostname: string;
    readonly port: number;
    readonly certificates: readonly PortCertificate[];
  } | null;
  /** Without TLS. */
  readonly plain: { readonly hostname: string; readonly port: number } | null;
  /** The member's executable: whatever lies there is started next. */
  readonly program: string;
}

export interface PortCertificate {
  readonly cert: string;
  readonly key: string;
  /** Shown only to who asks for this name. Absent: to everybody. */
  readonly serverName?: string;
}

/** What a supervisor takes for the member's word of life. `nothing`: it shares no port, or not yet. */
export type Hearing = "nothing" | "notices" | "looks";

/** What the member tells its supervisor at each change. */
export interface HealthNotice {
  readonly view: HealthView | null;
  /** What else stands in the answers to GET. */
  readonly body: Readonly<Record<string, unknown>>;
}
