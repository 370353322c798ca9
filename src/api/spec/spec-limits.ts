/**
 * Limits the size of a spec in a request. Everything in such a spec is either part of the present spec or a
 * change, and the amount that a caller may change is limited. So a far larger spec is refused by its size,
 * before any work is spent on it.
 */
import { countEntries } from "../../base/nesting.ts";
import { isSecretParameter } from "../../cluster/spec/secrets.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type Caller, scopesText } from "../http/access.ts";
import { type BodyLimits, BULK_LIMITS, maySendBulk, USUAL_LIMITS } from "../http/body-limits.ts";
import type { ApiPorts } from "../http/ports.ts";
import { describeSpec } from "./spec-body.ts";
import { SPEC_BYTES_MAX } from "./spec-size.ts";

/**
 * How many times larger than in the API's answer the present spec may be in a request. A request may spell
 * out defaults, have verifiers in place of masks, and be indented.
 */
const SPELLING = { bytes: 10, entries: 4 } as const;

/**
 * Caches the allowance for each spec. Measuring takes as long as describing the spec, and a refused request
 * must not cost that time again and again.
 */
const rooms = new WeakMap<ClusterSpec, BodyLimits>();

export function specLimits(ports: ApiPorts, caller: Caller): BodyLimits {
  const state = ports.consensus()?.state;
  const room = state === undefined ? { bytes: 0, entries: 0 } : roomForPresent(state);
  if (maySendBulk(caller)) return { bytes: SPEC_BYTES_MAX, entries: room.entries + BULK_LIMITS.entries };
  return {
    bytes: Math.min(SPEC_BYTES_MAX, room.bytes + USUAL_LIMITS.bytes),
    entries: room.entries + USUAL_LIMITS.entries,
    refusal: {
      status: 403,
      code: "scope-insufficient",
      hint: `A spec this large must add roles, databases or pg_hba.conf rules. Changing them needs a token of scope 'access'; this one has ${scopesText(caller)}.`,
    },
  };
}

/** Returns how many bytes and entries a request may use to repeat the present spec. */
function roomForPresent(state: ClusterState): BodyLimits {
  const known = rooms.get(state.spec);
  if (known !== undefined) return known;
  const text = JSON.stringify(describeSpec(state, state.spec, isSecretParameter));
  const room = {
    bytes: SPELLING.bytes * Buffer.byteLength(text),
    entries: SPELLING.entries * countEntries(text),
  };
  rooms.set(state.spec, room);
  return room;
}
