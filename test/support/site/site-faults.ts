/** What may happen to two sites in the middle of a handover. */
import type { Site, TwoSites } from "./two-sites.ts";

/** `source`: the primary of the site that hands over, or the head of the other. */
export const SITE_FAULTS = [
  "cut",
  "ceding leader",
  "taking source",
  "ceding source",
  "taking leader",
] as const;
export type SiteFault = (typeof SITE_FAULTS)[number];

/** The phases of the handover's operation, in their order. */
export const HANDOVER_STEPS = ["stopping", "ceded", "taken"] as const;
export type HandoverStep = (typeof HANDOVER_STEPS)[number];

export interface Disturbance {
  readonly fault: SiteFault;
  readonly step: HandoverStep;
  /** From the moment at which that step is seen. */
  readonly afterMs: number;
  readonly lastsMs: number;
}

/** Begins a handover, has the fault happen, and mends it. Either site may write afterwards. */
export async function disturbHandover(
  sites: TwoSites,
  from: Site,
  { fault, step, afterMs, lastsMs }: Disturbance,
): Promise<void> {
  const site = fault.startsWith("ceding") ? from : sites.otherThan(from);
  const victim = await site.memberAs(fault.endsWith("leader") ? "leader" : "source");
  let operation = await sites.beginHandover(from);
  const isBefore = () =>
    HANDOVER_STEPS.indexOf(operation.phase as HandoverStep) < HANDOVER_STEPS.indexOf(step);
  while (operation.status === "running" && isBefore()) {
    await Bun.sleep(5);
    operation = await from.client.get("/v1/operations/:id", { params: { id: operation.id } });
  }
  await Bun.sleep(afterMs);
  if (fault === "cut") sites.cutApart();
  else await site.cluster.killEverything(victim);
  await Bun.sleep(lastsMs);
  if (fault === "cut") sites.network.mend();
  else await site.cluster.start(victim);
}
