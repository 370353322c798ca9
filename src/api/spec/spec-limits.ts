/**
 * How large a spec that is sent may be. All of it is either in the present spec or a change, and what a caller may change is limited. So
 * a far larger one is refused by its size, before it costs anything.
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

/** The present spec can be spelled longer than it is shown: with defaults, with verifiers in place of masks, and indented. */
const SPELLING = { bytes: 10, entries: 4 } as const;

/** Measuring takes as long as showing the spec, and a refused request must not cost that each time. */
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
