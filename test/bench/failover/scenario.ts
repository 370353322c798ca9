/** The failures that are measured, and how each is done to whoever is the primary. */

export const SCENARIOS = [
  "crash",
  "host-death",
  "partition",
  "deaf-primary",
  "frozen-postgres",
  "switchover",
  "busy-crash",
  "busy-switchover",
  "frozen-agent",
] as const;
export type Scenario = (typeof SCENARIOS)[number];

/** These are done to a cluster of their own, with large buffers, under pgbench. */
export function isBusy(scenario: Scenario): boolean {
  return scenario === "busy-crash" || scenario === "busy-switchover";
}

export interface ScenarioText {
  /** In tables and plots. */
  readonly title: string;
  readonly how: string;
}

export const SCENARIO_TEXTS: Readonly<Record<Scenario, ScenarioText>> = {
  crash: { title: "postmaster killed", how: "SIGKILL to the primary's postmaster" },
  "host-death": {
    title: "host failure",
    how: "the primary's host is unplugged, and then all its processes are killed",
  },
  partition: {
    title: "network partition",
    how: "the primary's host is isolated from the other hosts; the writers still reach all of them",
  },
  "deaf-primary": {
    title: "one-way partition, libpq-style clients",
    how: "the primary's host receives nothing from the other hosts; the writers stay until it ends their sessions",
  },
  "frozen-postgres": {
    title: "PostgreSQL frozen",
    how: "SIGSTOP to every PostgreSQL process of the primary's host",
  },
  switchover: { title: "switchover", how: "requested through the manager's API" },
  "busy-crash": {
    title: "postmaster killed under load",
    how: "a crash under 100 sessions of pgbench, with 1 GB of shared buffers",
  },
  "busy-switchover": { title: "switchover under load", how: "a switchover under the same load" },
  "frozen-agent": {
    title: "agent frozen for 60 s",
    how: "SIGSTOP to the manager on the primary's host (member, patroni, pg_autoctl), SIGCONT 60 s later",
  },
};
