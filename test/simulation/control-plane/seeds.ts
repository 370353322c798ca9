/** Which histories of whole clusters a run has. `CLUSTER_SEEDS` or `SEEDS` says how many, and `SEED` repeats one. */

const SEEDS = Number(process.env["CLUSTER_SEEDS"] ?? process.env["SEEDS"] ?? 100);
export const ONE_SEED = process.env["SEED"];

/** Among so many histories some show what they are about. */
export const ENOUGH_SEEDS = 30;

export const seeds =
  ONE_SEED === undefined ? Array.from({ length: SEEDS }, (_, index) => index + 1) : [Number(ONE_SEED)];
