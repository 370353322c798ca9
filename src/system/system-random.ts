import { randomBytes, randomInt, randomUUID } from "node:crypto";
import type { Random } from "../base/random.ts";

/** The real source of random numbers, as opposed to the seeded one in tests. */
export const systemRandom: Random = {
  integer: (min, max) => randomInt(min, max + 1),
};

export function newId(): string {
  return randomUUID();
}

/** Returns a secret that is generated from 192 random bits, and consists of A-Z, a-z, 0-9 and '-'. */
export function newSecret(): string {
  return randomBytes(24).toString("base64url").replaceAll("_", "-");
}
