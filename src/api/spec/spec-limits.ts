/**
 * Limits the size of a request that contains a spec. Such a request repeats the present spec and adds a
 * limited amount of changes. So a request that is far larger than the present spec is refused by its size,
 * before any work is spent on it.
 */
import { countJsonEntries } from "../../base/nesting.ts";
import { isSecretParameter } from "../../cluster/spec/secrets.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { KEYS_MAX } from "../../system/runtime-sizes.ts";
import { type Caller, scopesText } from "../http/access.ts";
import { type BodyLimits, BULK_LIMITS, DEFAULT_BODY_LIMITS, maySendBulk } from "../http/body-limits.ts";
import type { ApiPorts } from "../http/ports.ts";
import { describeSpec } from "./spec-body.ts";
import { SPEC_BYTES_MAX } from "./spec-size.ts";

/**
 * The factors by which the present spec may be larger in a request than in the API's answer, in bytes and in
 * JSON entries. A request may spell out defaults, have SCRAM verifiers in place of masked passwords, and be
 * indented.
 */
const EXPANSION_FACTORS = { bytes: 10, entries: 4 } as const;

/**
 * Caches the result of `allowanceForPresentSpec` for each spec. Measuring takes as long as describing the
 * spec, and a refused request must not cost that time again and again.
 */
const cachedAllowances = new WeakMap<ClusterSpec, BodyLimits>();

export function specBodyLimits(ports: ApiPorts, caller: Caller): BodyLimits {
  const state = ports.consensus()?.state;
  const allowance = state === undefined ? { bytes: 0, entries: 0 } : allowanceForPresentSpec(state);
  if (maySendBulk(caller))
    return { bytes: SPEC_BYTES_MAX, entries: Math.min(KEYS_MAX, allowance.entries + BULK_LIMITS.entries) };
  return {
    bytes: Math.min(SPEC_BYTES_MAX, allowance.bytes + DEFAULT_BODY_LIMITS.bytes),
    entries: Math.min(KEYS_MAX, allowance.entries + DEFAULT_BODY_LIMITS.entries),
    refusal: {
      status: 403,
      code: "scope-insufficient",
      hint: `A spec this large must add roles, databases or pg_hba.conf rules. Changing them needs a token of scope 'access'; this one has ${scopesText(caller)}.`,
    },
  };
}

/** Returns how many bytes and entries a request may use to repeat the present spec. */
function allowanceForPresentSpec(state: ClusterState): BodyLimits {
  const cached = cachedAllowances.get(state.spec);
  if (cached !== undefined) return cached;
  const text = JSON.stringify(describeSpec(state, state.spec, isSecretParameter));
  const allowance = {
    bytes: EXPANSION_FACTORS.bytes * Buffer.byteLength(text),
    entries: EXPANSION_FACTORS.entries * countJsonEntries(text),
  };
  cachedAllowances.set(state.spec, allowance);
  return allowance;
}
