import type { MemberDocument } from "../../../src/api/members/member-documents.ts";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { createFake, read, request } from "../api/fixture.ts";

/** As the API describes a healthy cluster whose primary is m1. */
export const HEALTHY = await read<ClusterDocument>(await request(createFake(), "GET", "/v1/cluster"));

export function memberWith(name: string, over: Partial<MemberDocument> = {}): MemberDocument {
  const standby = HEALTHY.members.find(({ role }) => role === "standby") as MemberDocument;
  return { ...standby, name, state: "streaming", follows: "m1", ...over };
}
