/** The rules, run by Prometheus' own promtool on made-up series: which alerts fire, and that no other does. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isChosen } from "../../../../src/api/monitoring/notification.ts";
import { alertRules, DEFAULT_RULE_OPTIONS, ruleFile } from "../../../../src/cli/monitoring/alert-rules.ts";
import { dashboard } from "../../../../src/cli/monitoring/dashboard.ts";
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
  /** The user's labels of each member's target. */
  readonly labels?: (member: string) => string;
}

const STEPS = 200;

function seriesOf({ all = {}, by = {}, id = "a", job = id, labels }: Story) {
  return MEMBERS.flatMap((member) => {
    const own = by[member] ?? {};
    const info = `guacamole_cluster_info{cluster_name="orders",cluster_id="${id}",member="${member}",api="${member}:8008"}`;
    const reported = { [info]: 1, ...HEALTHY, ...all, ...(own === "dies" ? {} : own) };
    const target = [`job="guacamole-${job}",instance="${id}-${member}"`, labels?.(member) ?? []]
      .flat()
      .join();
    return Object.entries(reported).flatMap(([exposed, value]) => {
      if (value === null) return [];
      // Prometheus renames a metric's label that the target has too.
      const name = target.includes("member=") ? exposed.replace("member=", "exported_member=") : exposed;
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

/** Compares all labels of the firing alerts, apart from those that each rule sets. */
function expectLabels(
  stories: readonly Story[],
  alertsAt: Readonly<Record<string, readonly string[]>>,
): void {
  const expr = 'count without (alertstate, code, severity) (ALERTS{alertstate="firing"})';
  promtool({
    input_series: stories.flatMap(seriesOf),
    promql_expr_test: Object.entries(alertsAt).map(([at, alerts]) => ({
      expr,
      eval_time: at,
      exp_samples: alerts.map((labels) => ({ labels: `{${labels}}`, value: 1 })),
    })),
  });
}

const alertOf = (name: string, labels: string, id = "a") =>
  `alertname="Guacamole${name}",cluster_name="orders",cluster_id="${id}",job="guacamole-${id}",${labels}`;
const warningOf = (code: string, member: string) =>
  `guacamole_warning{code="${code}",severity="warning",member="${member}"}`;
const SHOP = 'env="staging",team="shop"';
const spread = (member: string) => `${SHOP},zone="z-${member}",pod="p-${member}"`;
const ownLabelsOf = (member: string) => `${spread(member)},member="${member}",instance="a-${member}"`;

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
      ["a member that only Prometheus misses", { by: { m3: "dies" } }, ["NotScraped m3"]],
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

    test("a dozen clusters keep their own labels", () => {
      const ids = Array.from({ length: 12 }, (_, index) => `c${index}`);
      const all = { guacamole_cluster_writable: 0 };
      const labelsOf = (id: string) => `team="${id}",zone="one"`;
      expectLabels(
        ids.map((id, index) => ({ id, labels: () => labelsOf(id), ...(index % 2 === 0 ? { all } : {}) })),
        {
          "3m": ids.flatMap((id, index) => (index % 2 === 0 ? alertOf("NotWritable", labelsOf(id), id) : [])),
        },
      );
    });

    test("labels that differ stay with their member, and the loss of one zone is no dead cluster", () => {
      const all = { ...M3_AWAY, guacamole_cluster_writable: 0 };
      const notWritable = alertOf("NotWritable", SHOP);
      expectLabels([{ all, by: { m3: "dies" }, labels: spread }], {
        "1m": [notWritable, alertOf("MemberUnreachable", ownLabelsOf("m3"))],
        "10m": [notWritable, alertOf("MemberUnreachable", ownLabelsOf("m3"))],
      });
      expectLabels([{ ...DEAD, labels: spread }], { "10m": [alertOf("NoMemberAnswers", SHOP)] });
    });

    test.each(MEMBERS)(
      "an unusual label that differs neither multiplies an alert nor changes when %s dies",
      (dead) => {
        const story: Story = {
          all: { guacamole_cluster_writable: 0 },
          by: { [dead]: "dies" },
          labels: (member) => `shelf="${member}"`,
        };
        const expr =
          'count(count_over_time(ALERTS{alertname="GuacamoleNotWritable",alertstate="firing"}[10m]))';
        promtool({
          input_series: seriesOf(story),
          promql_expr_test: [{ expr, eval_time: "10m", exp_samples: [{ labels: "{}", value: 1 }] }],
        });
      },
    );

    test("a member that is not scraped has the labels of its cluster", () => {
      const series = seriesOf({ all: M3_AWAY, labels: spread }).filter(
        (each) => !each.series.includes("a-m3"),
      );
      const labels = `{${alertOf("MemberUnreachable", `${SHOP},member="m3"`)}}`;
      const expr = "count without (alertstate, code, severity) (ALERTS)";
      promtool({
        input_series: series,
        promql_expr_test: [{ expr, eval_time: "5m", exp_samples: [{ labels, value: 1 }] }],
      });
    });

    test("a label `member` of the user's confuses no alert", () => {
      const all = {
        [warningOf("disk-low", "m2")]: 1,
        'guacamole_warning{code="backup-failed"}': 1,
        [LAG]: 61,
      };
      expectFiring(
        [{ all, labels: (member) => `member="host-${member}"` }],
        ["DiskLow m2", "BackupFailed", "StandbyBehind m3"],
      );
    });

    test("a second disk is a second alert, and a disk that gets fuller resolves nothing", () => {
      const all = {
        [warningOf("disk-low", "m2")]: "1x5 stale",
        [warningOf("disk-full", "m2")]: "_x6 1x9",
        [warningOf("disk-low", "m1")]: "_x3 1x12",
      };
      const [first, second] = [alertOf("DiskLow", ownLabelsOf("m2")), alertOf("DiskLow", ownLabelsOf("m1"))];
      expectLabels([{ all, labels: spread }], {
        "2m": [first],
        "6m": [first, second],
        "8m": [first, second, alertOf("DiskFull", ownLabelsOf("m2"))],
      });
    });

    test("a second failover is a second alert", () => {
      expectLabels([{ all: { guacamole_failover_last_seconds: "0x4 300x20" }, labels: spread }], {
        "4m": [alertOf("Failover", `${SHOP},began_at="0"`)],
        "6m": [alertOf("Failover", `${SHOP},began_at="300"`)],
      });
    });

    test("warnings of a later release keep their labels and their members", () => {
      const all = { [warningOf("new", "m1")]: 1, [warningOf("new", "m2")]: 1 };
      expectLabels([{ all, labels: spread }], {
        "5m": ["m1", "m2"].map((member) => alertOf("Warning", `${SHOP},member="${member}"`)),
      });
    });

    test.each([null, "https://wiki.example/db"])(
      "an alert names its member, and links to the runbook %p",
      (runbook) => {
        const { severity, meaning, remedy } = PROBLEM_DEFINITIONS["disk-low"];
        const target = { cluster_name: "orders", cluster_id: "a", job: "guacamole-a", instance: "a-m2" };
        const expected = {
          exp_labels: { ...target, member: "m2", code: "disk-low", severity },
          exp_annotations: {
            summary: `orders, m2: ${meaning}`,
            description: remedy,
            ...(runbook === null ? {} : { runbook_url: `${runbook}#disk-low` }),
          },
        };
        promtool(
          {
            input_series: seriesOf({ all: { [warningOf("disk-low", "m2")]: 1 } }),
            alert_rule_test: [{ alertname: "GuacamoleDiskLow", eval_time: "5m", exp_alerts: [expected] }],
          },
          { ...DEFAULT_RULE_OPTIONS, runbook },
        );
      },
    );

    test("the dashboard counts and names warnings, in a rolling upgrade and with a label `member`", () => {
      const named = { [warningOf("disk-low", "m1")]: 1, [warningOf("disk-low", "m2")]: 1 };
      const by = { m1: named, m2: named, m3: { 'guacamole_warning{code="disk-low",severity="warning"}': 2 } };
      const samplesByTitle = {
        Warnings: [{ labels: "{}", value: 2 }],
        "Replay lag": MEMBERS.map((member) => ({ labels: `{member="${member}"}`, value: 0 })),
        "Warnings by code": [
          { labels: '{code="disk-low"}', value: 2 },
          ...["m1", "m2"].map((member) => ({ labels: `{code="disk-low",member="${member}"}`, value: 1 })),
        ],
      };
      const queryOf = (title: string) =>
        dashboard()
          .panels.find((panel) => panel.title === title)
          ?.targets[0]?.expr.replaceAll("$cluster_id", "a");
      promtool({
        input_series: [
          { by, labels: () => 'member="yes"' },
          { id: "b", all: { [LAG]: 9 } },
        ].flatMap(seriesOf),
        promql_expr_test: Object.entries(samplesByTitle).map(([title, samples]) => ({
          expr: queryOf(title),
          eval_time: "1m",
          exp_samples: samples,
        })),
      });
    });
  },
);

test("a failover is as urgent in Prometheus as at the webhook", () => {
  const rule = alertRules(DEFAULT_RULE_OPTIONS).find(({ alert }) => alert === "GuacamoleFailover");
  const fence = { name: "primary.fenced", atMs: 0, fields: { reason: "silent" } };
  expect([rule?.labels["severity"], isChosen({ events: [], minSeverity: "critical" }, fence)]).toEqual([
    "critical",
    true,
  ]);
});
