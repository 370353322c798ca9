/** As much as there may be of what is kept in the state, and one more. */
import type { Change } from "../../../src/cluster/command.ts";

import { DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";
import { formed, generation, Life, START_MS } from "./life.ts";
import { roles } from "./settings-life.ts";

const COUNT = 1_000;
const DECLARED_MAX = 20_000;

export function limitsLife(): Life {
  const numbers = Array.from({ length: COUNT }, (_, at) => at);
  const life = new Life(100).leader(formed(4));
  const many = roles(DECLARED_MAX + 1, {});
  life.leader(
    { kind: "declare", generation: generation(1), changes: { roles: many } },
    {
      kind: "change-spec",
      generation: generation(1),
      spec: { ...DEFAULT_SPEC, declared: { revision: 1, roles: many } },
    },
  );
  life.leader(
    ...numbers.map(
      (at): Change => ({ kind: "create-token", tokenId: `t${at}`, secretHash: "ab", scope: "viewer" }),
    ),
  );
  return life.leader(
    ...[...numbers, COUNT].map(
      (at): Change => ({
        kind: "note-role-certificate",
        role: "app",
        serial: `${at}`,
        authority: "f1",
        expiresAtMs: START_MS * 2,
      }),
    ),
  );
}
