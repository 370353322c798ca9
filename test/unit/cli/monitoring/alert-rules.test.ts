/** The rules, run by Prometheus' own promtool on made-up series: which alerts fire, and that no other does. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { alertRules, DEFAULT_RULE_OPTIONS, ruleFile } from "../../../../src/cli/monitoring/alert-rules.ts";
import { PROBLEM_DEFINITIONS, WARNING_CODES } from "../../../../src/cluster/monitoring/warning-codes.ts";

const directory = mkdtempSync(join(tmpdir(), "guacamole-rules-"));
afterAll(() => rmSync(directory, { recursive: true }));

const MEMBERS = ["m1", "m2", "m3"];
/** For each series its value, or its values in promtool's notation. Null: it is absent. */
type Series = Readonly<Record<string, number | string | null>>;

const each = (name: string, value: number, more = ""): Series =>
  Object.fromEntries(MEMBERS.map((member) => [`${name}{member="${member}"${more}}`, value]));

const HEALTHY: Series = {
  up: 1,
  guacamole_raft_has_leader: 1,
  guacamole_cluster_writable: 1,
  guacamole_failover_possible: 1,
  guacamole_epoch: 1,
  ...each("guacamole_member_primary", 0),
  ...each("guacamole_member_connected", 1),
  ...each("guacamole_member_stopped", 0),
  ...each("guacamole_member_state", 1, ',state="streaming"'),
  ...each("guacamole_standby_replay_lag_seconds", 0),
  'guacamole_warning{code="disk-low",severity="warning"}': 0,
};

interface Story {
  /** What all members report. */
  readonly all?: Series;
  /** What single members report instead. `dies`: after the second step. */
  readonly by?: Readonly<Record<string, Series | "dies">>;
  readonly id?: string;
  readonly job?: string;
}

const STEPS = 200;

function seriesOf({ all = {}, by = {}, id = "a", job = id }: Story) {
  return MEMBERS.flatMap((member) => {
    const own = by[member] ?? {};
    const info = `guacamole_cluster_info{cluster_name="orders",cluster_id="${id}",member="${member}",api="${member}:8008"}`;
    const reported = { [info]: 1, ...HEALTHY, ...all, ...(own === "dies" ? {} : own) };
    return Object.entries(reported).flatMap(([name, value]) => {
      if (value === null) return [];
      const target = `job="guacamole-${job}",instance="${id}-${member}"`;
      const series = name.includes("{") ? name.replace("{", `{${target},`) : `${name}{${target}}`;
      const lasting = typeof value === "string" ? value : `${value}x${STEPS}`;
      return [
        {
          series,
          values: own !== "dies" ? lasting : name === "up" ? `1 1 0x${STEPS}` : `${value} ${value} stale`,
        },
      ];
    });
  });
}

function promtool(
  tests: Readonly<Record<string, unknown>>,
  choices = DEFAULT_RULE_OPTIONS,
  step = "1m",
): void {
  writeFileSync(join(directory, "rules.yml"), JSON.stringify(ruleFile(choices)));
  const file = {
    rule_files: ["rules.yml"],
    evaluation_interval: step,
    tests: [{ interval: step, ...tests }],
  };
  writeFileSync(join(directory, "test.yml"), JSON.stringify(file));
  const { stdout, stderr } = Bun.spawnSync(["promtool", "test", "rules", "test.yml"], { cwd: directory });
  expect(`${stdout}${stderr}`).toContain("SUCCESS");
}

/** @param alerts each as `Name` or `Name member`, without the prefix. */
function expectFiring(stories: readonly Story[], alerts: readonly string[], at = "12m", step = "1m"): void {
  const samples = alerts.map((alert) => {
    const [name, member] = alert.split(" ");
    return {
      labels: `{alertname="Guacamole${name}"${member === undefined ? "" : `,member="${member}"`}}`,
      value: 1,
    };
  });
  const expr = 'count by (alertname, member) (ALERTS{alertstate="firing"})';
  promtool(
    {
      input_series: stories.flatMap(seriesOf),
      promql_expr_test: [{ expr, eval_time: at, exp_samples: samples }],
    },
    DEFAULT_RULE_OPTIONS,
    step,
  );
}

const M3_AWAY = {
  'guacamole_member_connected{member="m3"}': 0,
  'guacamole_member_state{member="m3",state="streaming"}': null,
  'guacamole_member_state{member="m3",state="unreachable"}': 1,
};
const M3_DOWN = {
  'guacamole_member_state{member="m3",state="streaming"}': null,
  'guacamole_member_state{member="m3",state="stopped"}': 1,
};
const CUT_OFF = {
  guacamole_raft_has_leader: 0,
  guacamole_cluster_writable: 0,
  guacamole_failover_possible: 0,
  'guacamole_warning{code="majority-lost",severity="critical"}': 1,
};
const LAG = 'guacamole_standby_replay_lag_seconds{member="m3"}';
const DELAY = 'guacamole_standby_apply_delay_seconds{member="m3"}';
const STOPPED = 'guacamole_member_stopped{member="m3"}';
const DEAD: Story = { by: { m1: "dies", m2: "dies", m3: "dies" } };

describe.skipIf(Bun.which("promtool") === null)(
  "the alert rules (need promtool, of the package prometheus)",
  () => {
    test.each<[string, Story, readonly string[]]>([
      ["a healthy cluster", {}, []],
      [
        "one that is not initialized",
        { all: { guacamole_cluster_writable: 0, guacamole_epoch: null, ...M3_DOWN } },
        [],
      ],
      ["no writes", { all: { guacamole_cluster_writable: 0 } }, ["NotWritable"]],
      ["a pause of writes for one scrape", { all: { guacamole_cluster_writable: "1x11 0 1x9" } }, []],
      ["a failover", { all: { guacamole_failover_last_seconds: 300 } }, ["Failover"]],
      ["an old failover", { all: { guacamole_failover_last_seconds: -300 } }, []],
      [
        "a dead host",
        { all: { ...M3_AWAY, guacamole_failover_possible: 0 }, by: { m3: "dies" } },
        ["MemberUnreachable m3", "NoFailover"],
      ],
      ["a member that is cut off", { all: M3_AWAY, by: { m3: CUT_OFF } }, ["MemberUnreachable m3"]],
      ["a host that is out of service", { all: { ...M3_AWAY, [STOPPED]: 1 }, by: { m3: "dies" } }, []],
      ["no majority", { all: CUT_OFF }, ["MajorityLost", "NotWritable", "NoFailover"]],
      ["all hosts dead", DEAD, ["NoMemberAnswers"]],
      ["a member that only Prometheus misses", { by: { m3: "dies" } }, ["NotScraped"]],
      ["a standby that is down", { all: M3_DOWN }, ["StandbyDown m3"]],
      ["one that was stopped", { all: { ...M3_DOWN, [STOPPED]: 1 } }, []],
      ["a late standby", { all: { [LAG]: 61 } }, ["StandbyBehind m3"]],
      ["a delayed one in time", { all: { [LAG]: 3_650, [DELAY]: 3_600 } }, []],
      ["a delayed one that is late", { all: { [LAG]: 3_700, [DELAY]: 3_600 } }, ["StandbyBehind m3"]],
      [
        "a later release's warning",
        { all: { 'guacamole_warning{code="new",severity="info"}': 1 } },
        ["Warning"],
      ],
    ])("%s", (_title, story, alerts) => expectFiring([story], alerts));

    test("a healthy cluster hides no other of the same name", () => {
      expectFiring([{}, { id: "b", all: { guacamole_cluster_writable: 0 } }], ["NotWritable"]);
    });

    test("dead hosts are no dead cluster if it answers under a new id", () => {
      expectFiring([DEAD, { id: "recovered", job: "a" }], []);
      expectFiring([DEAD, { id: "b" }], ["NoMemberAnswers"]);
    });

    test("hosts that are dead for days stay an alert", () => {
      expectFiring([DEAD], ["NoMemberAnswers"], "3d", "1h");
    });

    test("a target that never answered", () => {
      const never = { series: 'up{job="guacamole",instance="m1"}', values: "0x20" };
      const fired = { labels: '{alertname="GuacamoleNotScraped"}', value: 1 };
      const expr = 'count by (alertname) (ALERTS{alertstate="firing"})';
      promtool({
        input_series: [never],
        promql_expr_test: [{ expr, eval_time: "10m", exp_samples: [fired] }],
      });
    });

    test("the newest backup of any host counts", () => {
      const all = { guacamole_backup_last_success_seconds: 0 };
      expectFiring([{ all }], ["BackupOld"], "30h", "1h");
      expectFiring([{ all, by: { m2: { guacamole_backup_last_success_seconds: 36_000 } } }], [], "30h", "1h");
    });

    test("a pair that can fail over still alerts, and both causes are one alert", () => {
      const all = { 'guacamole_warning{code="no-failover",severity="warning"}': 1 };
      expectFiring([{ all }], ["NoFailover"], "16m");
      expectFiring([{ all: { ...all, guacamole_failover_possible: 0 } }], ["NoFailover"], "16m");
    });

    test("each warning is one alert", () => {
      const measured = ["not-writable", "majority-lost", "no-failover", "member-unreachable"];
      const codes = WARNING_CODES.filter((code) => !measured.includes(code));
      const all = Object.fromEntries(
        codes.map((code) => [
          `guacamole_warning{code="${code}",severity="${PROBLEM_DEFINITIONS[code].severity}"}`,
          2,
        ]),
      );
      const names = alertRules(DEFAULT_RULE_OPTIONS)
        .filter(({ labels }) => codes.some((code) => code === labels["code"]))
        .map(({ alert }) => alert.slice("Guacamole".length));
      expect(names).toHaveLength(codes.length);
      expectFiring([{ all }], names, "16m");
    });

    test.each<[string, Story, string | null, string]>([
      [
        "no-failover",
        { all: { guacamole_failover_possible: 0 }, by: { m1: "dies" } },
        null,
        "https://m2:8008/remedies",
      ],
      ["no-member-answers", DEAD, null, "https://m1:8008/remedies"],
      ["no-member-answers", DEAD, "https://wiki.example/db", "https://wiki.example/db"],
    ])("%s links to its remedy", (code, story, runbook, link) => {
      const choices = { ...DEFAULT_RULE_OPTIONS, runbook };
      const { severity, meaning, remedy } = PROBLEM_DEFINITIONS[code as keyof typeof PROBLEM_DEFINITIONS];
      const expected = {
        exp_labels: { cluster_name: "orders", cluster_id: "a", code, severity },
        exp_annotations: {
          summary: `orders: ${meaning}`,
          description: remedy,
          runbook_url: `${link}#${code}`,
        },
      };
      const alertname = alertRules(choices).find(({ labels }) => labels["code"] === code)?.alert;
      promtool(
        {
          input_series: seriesOf(story),
          alert_rule_test: [{ alertname, eval_time: "5m", exp_alerts: [expected] }],
        },
        choices,
      );
    });
  },
);
