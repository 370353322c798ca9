import { describe, expect, test } from "bun:test";
import { ok } from "../../../../src/base/result.ts";
import type { ExistingParameter } from "../../../../src/cluster/adopt/existing-server.ts";
import type { AdoptionInput, HostFacts, PlannedHostSettings } from "../../../../src/cluster/adopt/host.ts";
import { planParameters } from "../../../../src/cluster/adopt/parameters.ts";
import { dataRequirementsOf, planPrerequisites } from "../../../../src/cluster/adopt/prerequisites.ts";
import { differingVariableNames } from "../../../../src/supervisor/adopt/environment.ts";
import { readPrerequisites } from "../../../../src/supervisor/adopt/host-facts.ts";
import { setting } from "../../../support/adopt/host-facts.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";
import { wording } from "../../../support/wording/wording.ts";

const OWN: PlannedHostSettings = {
  defaults: { max_slot_wal_keep_size: "4GB" },
  primary: { port: "5432", listen_addresses: "0.0.0.0", unix_socket_directories: "/run/postgresql" },
  standby: {},
  logFile: "/data.guacamole/postgresql.log",
  whyNoPort: "EADDRINUSE",
  canMakeSocket: true,
};

const UNLIMITED: ExistingParameter = {
  name: "max_slot_wal_keep_size",
  setting: "-1",
  unit: "MB",
  type: "integer",
  choices: null,
};

const settings = (values: Record<string, string>) => ({
  settings: Object.entries(values).map(([name, value]) => setting(name, value)),
});

function layersOf(takeover: AdoptionInput) {
  const { cluster, members = {} } =
    planParameters(takeover).spec?.(takeover.state.spec).postgres?.parameters ?? {};
  return { cluster, members: takeover.state.members.map(({ id }) => members[id]) };
}

describe("the parameters of a takeover", () => {
  test("stay a standby's own, unless they would break the cluster once it is the primary", () => {
    const primary = settings({
      shared_buffers: "8GB",
      archive_mode: "on",
      archive_command: "cp",
      port: "5432",
    });
    const standby = settings({
      shared_buffers: "2GB",
      archive_mode: "off",
      archive_command: "",
      max_connections: "500",
      default_transaction_read_only: "on",
      restore_command: "fetch",
    });
    expect(layersOf(takeoverOf(primary, [standby, null]))).toEqual({
      cluster: { shared_buffers: "8GB", archive_mode: "on", archive_command: "cp", restore_command: "fetch" },
      members: [undefined, { shared_buffers: "2GB" }, undefined],
    });
  });

  test("give no other member a command that removes WAL from the archive", () => {
    const own = { archive_cleanup_command: "pg_archivecleanup /wal %r" };
    expect(layersOf(takeoverOf(settings(own)))).toEqual({
      cluster: undefined,
      members: [own, undefined, undefined],
    });
  });

  test("keep WAL without a limit where there are slots; elsewhere the limit is named", () => {
    const limits = (slots: AdoptionInput["server"]["slots"]) =>
      planParameters(
        takeoverOf({ slots, parameters: [UNLIMITED] }, [null, null], [{ own: OWN }]),
      ).changes?.filter(({ subject }) => subject === UNLIMITED.name);
    expect(limits([])).toMatchObject([{ before: "-1", after: "4GB" }]);
    expect(limits([{ name: "barman", isLogical: false, usedBy: null }])).toEqual([]);
  });

  test("name the values that the primary has once it is a standby", () => {
    const own = {
      ...OWN,
      primary: { wal_receiver_timeout: "60s", fsync: "on", primary_conninfo: "" },
      standby: { wal_receiver_timeout: "120s", fsync: "on", primary_conninfo: "host=m2" },
    };
    const server = settings({ wal_receiver_timeout: "60s", fsync: "on" });
    const { changes = [] } = planParameters(takeoverOf(server, [null, null], [{ own }]));
    expect(changes.filter(({ subject }) => subject in own.primary)).toMatchObject([
      { subject: "wal_receiver_timeout", before: "60s", after: expect.stringMatching(/60s.*120s/) },
    ]);
  });

  test("name wal_keep_size where members raise it", () => {
    const takeover = takeoverOf(settings({ wal_keep_size: "128MB" }));
    const changesWith = (replication: { memberSlots?: boolean }) => {
      const state = { ...takeover.state, spec: { ...takeover.state.spec, replication } };
      return planParameters({ ...takeover, state }).changes?.filter(
        ({ subject }) => subject === "wal_keep_size",
      );
    };
    expect(changesWith({})).toMatchObject([{ before: "128MB", after: "128MB or more" }]);
    expect(changesWith({ memberSlots: false })).toEqual([]);
  });

  test("name the former service's pid file on a standby too", () => {
    const server = settings({ external_pid_file: "/run/15-main.pid" });
    const { changes = [] } = planParameters(takeoverOf(server, [server, null]));
    expect(changes.filter(({ subject }) => subject === "external_pid_file")).toMatchObject([
      { member: null },
    ]);
  });

  test("are shown without passwords", () => {
    const primary = settings({ "app.api_token": "hush", archive_command: "put postgres://u:hush@h" });
    const standby = settings({ primary_conninfo: "host=a password=hush" });
    const { changes } = planParameters(takeoverOf(primary, [standby, null]));
    expect(changes?.map(({ subject }) => subject)).toContain("primary_conninfo");
    expect(JSON.stringify(changes)).not.toContain("hush");
  });

  test("name the addresses that clients lose, and a port or a socket that the server could not have", () => {
    const server = settings({
      port: "5432",
      listen_addresses: "*",
      unix_socket_directories: "/var/run/postgresql, /tmp",
    });
    const facts = [{ own: OWN }, { own: OWN }, { own: { ...OWN, whyNoPort: null, canMakeSocket: false } }];
    const { warnings, obstacles } = planParameters(takeoverOf(server, [null, null], facts));
    expect(warnings?.join()).toContain(wording("by-any-more", `IPv6, ${wording("socket-in", "/tmp")}`));
    expect(obstacles).toEqual([
      expect.stringContaining(wording("could-not-listen-on-port", "m2", "5432")),
      expect.stringContaining(wording("could-not-make-its-socket", "m3", "/run/postgresql")),
    ]);
  });

  test("open no address by default that was closed, on any host that gets the primary's rules", () => {
    const free = { ...OWN, whyNoPort: null };
    const refusedHosts = (primary: string, standby: string, own: PlannedHostSettings = free) => {
      const [one, two] = [settings({ listen_addresses: primary }), settings({ listen_addresses: standby })];
      const { obstacles = [] } = planParameters(takeoverOf(one, [two, null], [{ own }, { own }, { own }]));
      return obstacles.map((text) => /guacamole.toml of (m\d)/.exec(text)?.[1]);
    };
    expect(refusedHosts("localhost, 10.0.0.1", "*")).toEqual(["m1", "m2", "m3"]);
    expect(refusedHosts("", "")).toEqual(["m1", "m2", "m3"]);
    expect(refusedHosts("*", "10.0.0.2")).toEqual(["m2"]);
    expect(refusedHosts("0.0.0.0", "::, 0.0.0.0")).toEqual([]);
    const withIpv6 = { ...free, primary: { ...OWN.primary, listen_addresses: "*" } };
    expect(refusedHosts("::, 0.0.0.0", "0.0.0.0", withIpv6)).toEqual(["m2"]);
    expect(refusedHosts("localhost", "localhost", { ...free, isListenChosen: true })).toEqual([]);
  });

  test("advise no address in a network that was closed", () => {
    const own = { ...OWN, whyNoPort: null };
    const advisedFor = (listen_addresses: string) => {
      const takeover = takeoverOf(settings({ listen_addresses }), [null, null], [{ own }, { own }]);
      return planParameters(takeover).obstacles?.map((text) => /listen = "(.*?)"/.exec(text)?.[1]);
    };
    expect(advisedFor("localhost,10.0.0.1")).toEqual(["10.0.0.1:5432", "10.0.0.2:5432"]);
    expect(advisedFor("localhost,192.168.0.1")).toEqual(["192.168.0.1:5432", "ADDRESS:5432"]);
    expect(advisedFor("::1, fd00::1")).toEqual(["[fd00::1]:5432", "ADDRESS:5432"]);
    expect(advisedFor("localhost")).toEqual(["ADDRESS:5432", "ADDRESS:5432"]);
  });
});

test("of the former server's environment only names are told, and only those that would be missed", () => {
  const theirs = [
    "AWS_KEY=hush",
    "HOME=/a",
    "PATH=/bin",
    "PGPASSFILE=/p",
    "PWD=/",
    "SAME=1",
    "PATRONI_SCOPE=x",
  ];
  const ours = { HOME: "/b", PATH: "/usr/bin:/bin", SAME: "1" };
  expect(differingVariableNames(theirs.join("\0"), ours)).toEqual(["AWS_KEY", "HOME", "PGPASSFILE"]);
});

test("a host that lacks an extension, or a place for a tablespace's copy, is an obstacle", async () => {
  const server = { extensions: ["postgis", "gone"], tablespaces: ["fast (/dev/null/a (b))"] };
  const { directories } = dataRequirementsOf(takeoverOf(server).server);
  const unknown = await readPrerequisites(ok({ binDirectory: "/nowhere" }), "/nowhere", directories);
  const facts = [["postgis"], [], null].map((extensions) => ({ equipment: { ...unknown, extensions } }));
  expect(planPrerequisites(takeoverOf(server, [{}, null], facts)).obstacles).toEqual([
    expect.stringContaining(wording("lacks-extensions", "m2", "postgis")),
    expect.stringContaining(wording("cannot-keep-its-copies", "m3", "/dev/null/a (b)")),
  ]);
});

test("a clone does not get the primary's separate WAL directory, and the plan says so", () => {
  const warningsOf = (standbys: readonly (object | null)[], facts: Partial<HostFacts>) =>
    planPrerequisites(takeoverOf({}, standbys, [facts])).warnings;
  expect(warningsOf([{}, null], { walDirectory: "/wal" })).toEqual([
    expect.stringContaining(wording("has-its-wal-in", "m1", "/wal", "m3")),
  ]);
  expect(warningsOf([{}, {}], { walDirectory: "/wal" })).toEqual([]);
  expect(warningsOf([{}, null], {})).toEqual([]);
});

test("a value in the files that is not in effect is named, because the running one is taken over", () => {
  const { warnings = [] } = planParameters(
    takeoverOf({ pending: [{ name: "shared_buffers", value: "2GB" }] }),
  );
  expect(warnings.filter((each) => each.includes("shared_buffers = 2GB"))).toHaveLength(1);
});
