import { describe, expect, test } from "bun:test";
import { renderHaproxyConfig } from "../../../src/cli/status/haproxy-config.ts";
import { type BuildReport, type Cost, costsTable, hostsTable } from "../../bench/hosts/hosts-report.ts";
import { printedChecks } from "../../bench/hosts/printed-checks.ts";

const FILE = renderHaproxyConfig({
  clusterName: "orders",
  members: [1, 2, 3].map((at) => ({
    name: `m${at}`,
    ...{
      apiAddress: `10.0.0.${at}:8008`,
      postgresAddress: `10.0.0.${at}:5432`,
      poolerAddress: `10.0.0.${at}:6432`,
    },
  })),
  ...{ knownNames: new Map(), caPem: "CA", heartbeatTimeoutMs: 6_500, bind: "127.0.0.1" },
  ...{ writePort: 5000, readPort: 5001, poolerPort: 6432 },
});

describe("the light client of the benchmark", () => {
  test("understands the printed file", () => {
    const checks = printedChecks(FILE).filter(({ server }) => server === "m2");
    expect(checks.find(({ backend }) => backend === "orders_primary")).toMatchObject({
      ...{ hostname: "10.0.0.2", port: 8008, kind: "https", rise: 1, fall: 1 },
      requests: [expect.stringMatching(/^OPTIONS \/primary\?hold_ms=/), "OPTIONS /primary HTTP/1.0\r\n"],
      sendsState: true,
    });
  });

  test("refuses a directive or a setting that it does not know", () => {
    expect(() => printedChecks(FILE.replace("global\n", "global\n  spread-checks 5\n"))).toThrow(
      "'spread-checks 5'",
    );
    expect(() => printedChecks(FILE.replace(" ssl ", " ssl check-alpn h2 "))).toThrow("'check-alpn'");
  });
});

function cost(hosts: number, percent: number, busyShare: number): Cost {
  const members = [{ percent, connectionsPerSecond: 10 * hosts, openConnections: 0, anonymousMb: 60 }];
  return { hosts, isReal: hosts === 0, members, hostsPercent: 0, busyShare, strays: 0 };
}

function build(costs: readonly Cost[], hosts: number): BuildReport {
  const crashes = (serverMs: number) => ({
    failovers: [{ failure: "crash", serverMs, sessionMs: 50 }] as const,
    strays: 0,
  });
  return { version: "old", group: "X25519", costs, alone: crashes(300), crowded: { ...crashes(330), hosts } };
}

describe("the tables of application hosts", () => {
  const report = {
    ...{ rounds: 1, seconds: 1, haproxy: "2.6" },
    ours: build([cost(0, 2, 0.1), cost(30, 5, 0.2), cost(100, 10, 0.4), cost(300, 25, 0.8)], 300),
    peer: build([cost(0, 2, 0.1), cost(30, 14, 0.6), cost(100, 20, 1), cost(300, 20, 1)], 30),
  };

  test("mark and extrapolate what filled the cores", () => {
    expect(hostsTable(report)).toContain(
      "| 8.0 % | 40.0 % (unmeasured: extrapolated from 30 hosts) | 0.20 |",
    );
    expect(hostsTable(report)).toContain("| 1.10 | 2.00 (unmeasured: extrapolated from 30 hosts) |");
    expect(costsTable(report)).toContain(
      "| old: 300 imitated (unmeasured: extrapolated from 30 hosts) | 122.0 % |",
    );
  });
});
