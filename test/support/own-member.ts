import type { ThisMember } from "../../src/agent/this-member.ts";
import type { Consensus } from "../../src/cluster/consensus.ts";
import { id } from "./situation.ts";

const ignore = () => {};

/** The member m1 before its first look. Its consensus needs only the parts that the test uses. */
export function ownMember(consensus: Partial<Consensus>): ThisMember {
  return {
    selfId: id("m1"),
    consensus: consensus as Consensus,
    status: () => null,
    newId: () => crypto.randomUUID(),
    clock: { nowMs: () => 0, wallMs: () => 0, sleep: () => new Promise(ignore) },
    log: { error: ignore, warn: ignore, info: ignore, debug: ignore },
  };
}
