/** Asks the members for their hardware, from which the suggested parameters are computed. */
import type { Member } from "../../cluster/member.ts";
import { DESCRIBE_MACHINE } from "../../cluster/parameters/calls.ts";
import { hostShareOf, weakestOf } from "../../cluster/parameters/suggest-parameters.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";

/**
 * Returns the members' hardware. `weakest` has the smallest share of a host that any of the members gets, and
 * `unseen` lists the members that did not answer.
 *
 * @param onlyMember restricts the result to this member. The other members are still asked, because they may
 * share its host.
 * @throws {ApiProblem} 503 if no member reports its hardware.
 */
export async function readHardwareOfMembers(
  ports: ApiPorts,
  state: ClusterState,
  onlyMember: Member | null = null,
) {
  const members = new Set(stayingDataMembers(state).concat(onlyMember ?? []));
  const answers = await Promise.all(
    [...members].map(async ({ id, name }) => ({
      member: name,
      answer: await ports.ask(id, DESCRIBE_MACHINE, null),
    })),
  );
  const allMachines = answers.flatMap(({ answer }) => (answer.ok ? [answer.value] : []));
  const relevantAnswers = answers.filter(({ member }) => onlyMember === null || member === onlyMember.name);
  const machines = relevantAnswers.flatMap(({ member, answer }) =>
    answer.ok ? [{ member, ...answer.value }] : [],
  );
  const unseen = relevantAnswers.flatMap(({ member, answer }) =>
    answer.ok ? [] : [{ member, why: answer.error }],
  );
  if (machines.length === 0)
    throw new ApiProblem({
      status: 503,
      code: "member-unreachable",
      detail: `No member reports its hardware: ${unseen.map(({ member, why }) => `${member}: ${why}`).join("; ")}.`,
      hint: "Try again when a member runs: 'guacamole status' shows their state.",
    });
  return {
    weakest: machines.map((each) => hostShareOf(each, allMachines)).reduce(weakestOf),
    machines,
    unseen,
  };
}
