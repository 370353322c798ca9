/**
 * Lists all host calls, which are the exports of each subject's `calls.ts`. Those files must export nothing
 * else. Only the listed calls can be made, and each must have a handler.
 */

import type { MemberId } from "../base/ids.ts";
import type { Result } from "../base/result.ts";
import * as takeover from "./adopt/calls.ts";
import * as backup from "./backup/calls.ts";
import * as failover from "./failover/calls.ts";
import * as hba from "./hba/calls.ts";
import type { HostCall } from "./host-call.ts";
import * as major from "./major-upgrade/calls.ts";
import * as members from "./members/calls.ts";
import * as monitoring from "./monitoring/calls.ts";
import * as parameters from "./parameters/calls.ts";
import * as pooler from "./pooler/calls.ts";
import * as replication from "./replication/calls.ts";
import * as roles from "./roles/calls.ts";
import * as site from "./site/calls.ts";
import * as status from "./status/calls.ts";

export const HOST_CALLS = [
  ...Object.values(backup),
  ...Object.values(failover),
  ...Object.values(hba),
  ...Object.values(major),
  ...Object.values(members),
  ...Object.values(monitoring),
  ...Object.values(parameters),
  ...Object.values(pooler),
  ...Object.values(replication),
  ...Object.values(roles),
  ...Object.values(site),
  ...Object.values(status),
  ...Object.values(takeover),
];

type AnyCall = (typeof HOST_CALLS)[number];

export type HostMethod = AnyCall["method"];

type CallOf<Method extends HostMethod> = Extract<AnyCall, { readonly method: Method }>;
export type RequestOf<Method extends HostMethod> = ReturnType<CallOf<Method>["request"]>;
export type AnswerOf<Method extends HostMethod> = ReturnType<CallOf<Method>["answer"]>;

/**
 * A function that makes a host call to a member, which may be the calling member itself. The error explains
 * why there is no answer.
 */
export type CallHost = <Request, Answer>(
  memberId: MemberId,
  call: HostCall<HostMethod, Request, Answer>,
  request: NoInfer<Request>,
) => Promise<Result<Answer, string>>;
