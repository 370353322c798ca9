/** What a step does to hosts, as far as that can excuse harm. A step without a cause excuses none. */
import type { Host } from "./host.ts";

export type Cause =
  /** Another member is told to become primary. */
  | { readonly kind: "moves-primary" }
  /** The data of all members is replaced, or the cluster is. */
  | { readonly kind: "replaces-data" }
  /** A pooler ends, and with it its clients' sessions. */
  | { readonly kind: "ends-pooled" }
  /** `restarts`: as ordered. `breaks`: PostgreSQL dies, or cannot go on. `clones`: the member is told to copy the data anew. */
  | { readonly kind: "restarts" | "breaks" | "clones"; readonly hosts: readonly Host[] }
  /** The hosts, their disks or their lines do not answer for `seconds`, or while the step lasts. Below the patience that excuses nothing. */
  | { readonly kind: "silences"; readonly hosts: readonly Host[]; readonly seconds?: number };
