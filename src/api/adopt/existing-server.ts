/**
 * The first steps of the adoption of a running PostgreSQL: all hosts are asked for their facts, the plan is
 * computed, and its spec and tags are committed.
 */
import { isSameJson } from "../../base/json-hash.ts";
import { err } from "../../base/result.ts";
import { DESCRIBE_HOST } from "../../cluster/adopt/calls.ts";
import type { AdoptionChoices, AdoptionHost, AdoptionInput, HostFacts } from "../../cluster/adopt/host.ts";
import { type AdoptionPlan, planAdoption } from "../../cluster/adopt/plan.ts";
import { dataRequirementsOf } from "../../cluster/adopt/prerequisites.ts";
import { describeFault } from "../../cluster/hba/access-test-result.ts";
import { accessForMembers } from "../../cluster/hba/hba-own.ts";
import type { Member } from "../../cluster/member.ts";
import { TRY_PARAMETERS } from "../../cluster/parameters/calls.ts";
import { parametersOf } from "../../cluster/parameters/parameters.ts";
import { testResultOf } from "../../cluster/parameters/server-settings.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { statusOf } from "../../decision/cluster-snapshot.ts";
import { linesToTest, testOnMember } from "../hba/validate-rules.ts";
import { changeSpec, changeToSpec } from "../http/change-spec.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type ApiProblem, conflict } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { changeRequestOf, type RequestCaller, submit } from "../http/submit.ts";

export interface PlannedAdoption {
  readonly adoption: AdoptionInput;
  readonly plan: AdoptionPlan;
}

/**
 * Asks `member`, and then all other data members, for their facts. Each of the others that does not answer is
 * returned as an obstacle.
 * @throws {ApiProblem} 409 with the reason, if the server on `member` cannot be read, or is still being read.
 */
async function collectHostFacts(
  ports: ApiPorts,
  member: Member,
  choices: AdoptionChoices,
): Promise<{ readonly adoption: AdoptionInput; readonly unansweredObstacles: readonly string[] }> {
  const primaryAnswer = await ports.ask(member.id, DESCRIBE_HOST, { major: null, directories: [] });
  if (!primaryAnswer.ok) throw adoptionRefusal(member, primaryAnswer.error);
  const { server, isStillReading } = primaryAnswer.value;
  if (!server.ok && isStillReading)
    throw conflict(
      "existing-server-being-read",
      `The PostgreSQL on ${member.name} is still being read: ${server.error}.`,
      "Nothing was changed. The reading continues: repeat the request now to get its result.",
    );
  if (!server.ok) throw adoptionRefusal(member, server.error);
  // A standby has the same databases as its primary.
  const requirements = { ...dataRequirementsOf(server.value), skipsDatabases: true } as const;
  const replies = await Promise.all(
    readSnapshot(ports)
      .state.members.filter(({ id, kind }) => kind === "data" && id !== member.id)
      .map(async (other) => ({ other, answer: await ports.ask(other.id, DESCRIBE_HOST, requirements) })),
  );
  const snapshot = readSnapshot(ports);
  // Only a member's status shows whether its host has data, so a host without one must not count as empty.
  const answers = replies.map(({ other, answer }) => {
    const isDataUnknown = (statusOf(snapshot, other.id)?.postgres.kind ?? "unknown") === "unknown";
    return { other, answer: answer.ok && isDataUnknown ? err("the state of its data is unknown") : answer };
  });
  const hostOf = (each: Member, facts: HostFacts): AdoptionHost => {
    const postgres = statusOf(snapshot, each.id)?.postgres;
    return { member: each, data: postgres?.kind === "foreign" ? postgres.existing : null, facts };
  };
  const others = answers.flatMap(({ other, answer }) => (answer.ok ? [hostOf(other, answer.value)] : []));
  const unansweredObstacles = answers.flatMap(({ other, answer }) =>
    answer.ok
      ? []
      : [`${other.name} does not report what is on its host: ${answer.error}. Repair or remove that member.`],
  );
  const primary = hostOf(member, primaryAnswer.value);
  return {
    adoption: { state: snapshot.state, primary, server: server.value, others, choices },
    unansweredObstacles,
  };
}

/**
 * Collects the hosts' facts, computes the plan, and tests its parameters and rules on the hosts.
 * @throws {ApiProblem} as `collectHostFacts` does.
 */
export async function collectFactsAndPlan(
  ports: ApiPorts,
  member: Member,
  choices: AdoptionChoices,
): Promise<PlannedAdoption> {
  const { adoption, unansweredObstacles } = await collectHostFacts(ports, member, choices);
  const plan = planAdoption(adoption, { obstacles: unansweredObstacles });
  const spec = plan.spec(adoption.state.spec);
  const testObstacles = await Promise.all([
    testParametersOnHosts(ports, adoption, spec),
    testRulesOnHosts(ports, adoption, spec),
  ]);
  return { adoption, plan: { ...plan, obstacles: [...plan.obstacles, ...testObstacles.flat()] } };
}

/**
 * Tests the planned `pg_hba.conf` rules on each host, and returns the obstacles. With a rejected rule, a server
 * would refuse applications after its restart.
 */
async function testRulesOnHosts(
  ports: ApiPorts,
  { state, primary, others, server }: AdoptionInput,
  spec: ClusterSpec,
): Promise<readonly string[]> {
  const access = accessForMembers({ ...state, spec });
  if (access === undefined) return [];
  const hosts = [primary, ...others].filter(({ facts }) => facts.equipment.whyNoPrograms === null);
  const obstaclesByHost = hosts.map(async ({ member }) => {
    const result = await testOnMember(ports, readSnapshot(ports), member, linesToTest(access));
    if (result.kind === "untried")
      return member.id === primary.member.id
        ? [
            `The pg_hba.conf rules could not be tested with PostgreSQL on ${member.name}: ${result.why}. Try again.`,
          ]
        : [];
    // A host without data tests with its default major version, which may not be the one that it will run.
    const isSameMajor = Number.parseInt(result.version, 10) === Number.parseInt(server.version, 10);
    if (result.kind === "good" || !isSameMajor) return [];
    return [
      `PostgreSQL on ${member.name} rejects the pg_hba.conf rules: ${result.faults.map(describeFault).join("; ")}. Give that host what they need, or change them.`,
    ];
  });
  return (await Promise.all(obstaclesByHost)).flat();
}

/**
 * Tests the planned parameters on each host, and returns the obstacles. Any host may run the primary later,
 * so each needs the libraries, locales, directories and memory that the parameters require.
 */
async function testParametersOnHosts(
  ports: ApiPorts,
  { primary, others, server }: AdoptionInput,
  { postgres }: ClusterSpec,
): Promise<readonly string[]> {
  const major = Number.parseInt(server.version, 10);
  const hosts = [primary, ...others].filter(({ facts }) => facts.equipment.whyNoPrograms === null);
  const obstaclesByHost = hosts.map(async ({ member: { id, name } }) => {
    const parameters = parametersOf(postgres?.parameters, id, "primary") ?? {};
    const result = testResultOf(await ports.ask(id, TRY_PARAMETERS, { parameters, major }));
    if (result.kind === "fits") return [];
    return result.kind === "refused"
      ? [
          `PostgreSQL on ${name} would not start with these settings: ${result.why}. Give that host what they need, or change them.`,
        ]
      : [`These settings could not be tested with PostgreSQL on ${name}: ${result.why}. Try again.`];
  });
  return (await Promise.all(obstaclesByHost)).flat();
}

/**
 * Commits the spec and the tags of the plan, so that they apply from the server's first start in the cluster.
 *
 * @throws {ApiProblem} 409 with the plan's obstacles.
 */
export async function prepareAdoption(
  ports: ApiPorts,
  caller: RequestCaller,
  member: Member,
  choices: AdoptionChoices,
): Promise<AdoptionPlan> {
  const { plan } = await collectFactsAndPlan(ports, member, choices);
  if (plan.obstacles.length > 0) throw adoptionRefusal(member, plan.obstacles.join(" "));
  await changeSpec(ports, changeRequestOf(ports, caller), ({ state }) => {
    const spec = plan.spec(state.spec);
    return isSameJson(spec, state.spec) ? { change: null } : changeToSpec(state, spec);
  });
  for (const { memberId, tags } of plan.tags)
    await submit(ports, changeRequestOf(ports, caller), { kind: "set-member-tags", memberId, tags });
  return plan;
}

function adoptionRefusal({ name }: Member, why: string): ApiProblem {
  return conflict(
    "existing-server-unsuitable",
    `The PostgreSQL on ${name} cannot be taken over: ${why}`,
    "Nothing was changed.",
  );
}
