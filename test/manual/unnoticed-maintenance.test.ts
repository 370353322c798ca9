/**
 * The guide's maintenance, as real applications see it: they use transaction pooling through HAProxy on their own host, with what `guacamole haproxy`
 * and `guacamole dsn` print, and repeat no request. Each step prints their errors and their longest waits.
 */
import { expect } from "bun:test";
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import postgres from "postgres";
import type { PoolerDocument } from "../../src/api/pooler/pooler-documents.ts";
import { ORDERS_TABLE, RunningApplication } from "../support/applications/application.ts";
import { whyNoApplications } from "../support/applications/install.ts";
import { LocalHaproxy } from "../support/applications/local-haproxy.ts";
import { PATHS } from "../support/applications/printed.ts";
import { STACKS } from "../support/applications/stacks.ts";
import { describeStory, LOGIN } from "../support/cluster-story.ts";
import { type DebianHost, DebianHosts } from "../support/hosts/debian-hosts.ts";
import { makeReleasedPackage } from "../support/hosts/debian-packages.ts";
import { pgBouncerProgram } from "../support/pooler/pgbouncer.ts";
import { LAST_RELEASE } from "../support/releases/releases.ts";
import { threeOf, untilAllStream, untilEachSays } from "./runner/looks.ts";
import { ManualHosts } from "./runner/manual-hosts.ts";
import { pretendOlderMinor, suitOlderMinor } from "./runner/minor-versions.ts";
import { addKeys, Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/operations.md", "docs/guide/upgrades.md");
/** The most connections that any of the applications' pools has by default. */
const POOL_SIZE_MAX = 10;
const applications: RunningApplication[] = [];
let haproxy: LocalHaproxy | undefined;

async function poolers(story: ManualHosts): Promise<PoolerDocument["hosts"]> {
  return JSON.parse(await story.host("m1").succeed("guacamole", "pooler", "show", "--output", "json")).hosts;
}

async function untilServing(story: ManualHosts): Promise<void> {
  await story.untilWhole();
  await story.until("all poolers serve", async () => {
    return (await poolers(story)).filter(({ state }) => state === "serving").length === story.hosts.length;
  });
}

async function untilAllCommit(story: ManualHosts): Promise<void> {
  const sinceMs = Date.now();
  for (const application of applications)
    await story.until(`each worker of ${application.stack.name} commits`, async () => {
      if (application.hasEnded) throw new Error(application.lastWords);
      return application.commitsSince(sinceMs, 5);
    });
}

/** Runs one step of maintenance, in which no acknowledged commit may be lost. @returns the errors of the stacks that had any. */
async function errorsDuring(story: ManualHosts, title: string, step: () => Promise<unknown>) {
  const beganMs = Date.now();
  await step();
  await untilServing(story);
  await untilAllCommit(story);
  const counts = applications.map((each) => ({ name: each.stack.name, ...each.countsSince(beganMs) }));
  for (const { name, commits, errors, longestWaitMs } of counts) {
    const kinds = [...new Set(errors)].map((error) => `\n    ${error}`).join("");
    process.stdout.write(
      `${title}, ${name}: ${commits} commits, ${errors.length} errors, longest wait ${longestWaitMs} ms${kinds}\n`,
    );
  }
  const { address: host } = await story.primary();
  const primary = postgres({
    host,
    user: "app",
    password: LOGIN.password,
    database: "orders",
    ssl: "require",
    max: 1,
  });
  for (const application of applications) expect(await application.lostOn(primary)).toEqual([]);
  await primary.end();
  return Object.fromEntries(
    counts.flatMap(({ name, errors }) => (errors.length > 0 ? [[name, errors]] : [])),
  );
}

async function formWithRelease(story: ManualHosts): Promise<void> {
  const { m1, m2, m3 } = threeOf(story);
  const released = makeReleasedPackage(story.directory, LAST_RELEASE);
  await story.boot();
  for (const host of story.hosts) {
    cpSync(dirname(pgBouncerProgram()), join(host.root, "opt/pgbouncer"), { recursive: true });
    symlinkSync("/opt/pgbouncer/pgbouncer", join(host.root, "usr/sbin/pgbouncer"));
    new Page("docs/guide/quick-start.md").configure("host-file", host, {
      fill: { m1: host.name, "10.0.0.1": host.address },
    });
    addKeys(host, "[pooler]\n");
    await host.succeed("dpkg", "--install", host.receive(released.file));
  }
  await m1.succeed("guacamole", "form", "--name", "orders");
  for (const host of [m2, m3]) await story.join(host, m1);
  await succeed(m1, "guacamole init && guacamole pooler set --mode transaction --yes");
  await succeed(m1, "guacamole role set app --login && guacamole database set orders --owner app");
  await succeed(m1, `echo ${LOGIN.password} | guacamole role password app`);
  await story.sql(await story.primary(), `SET ROLE app; ${ORDERS_TABLE}`, "orders");
  await untilServing(story);
}

async function startApplications(story: ManualHosts, host: DebianHost): Promise<void> {
  const ask = (...words: readonly string[]) => host.succeed("guacamole", ...words);
  const file = join(story.directory, "haproxy.cfg");
  writeFileSync(file, await ask("haproxy"));
  haproxy = new LocalHaproxy(file);
  const ca = await ask("certificates", "ca");
  for (const stack of STACKS) {
    const names = ["--format", stack.format, "--user", "app", "--database", "orders"];
    const words = ["dsn", ...PATHS["haproxy-pooled"], ...names, "--output", "json"];
    const { stdout, stderr: notices } = await host.run("guacamole", ...words);
    const { dsn, options = "" } = JSON.parse(stdout);
    applications.push(new RunningApplication(stack, { dsn, options, ca, notices }, LOGIN.password));
  }
  await untilAllCommit(story);
}

describeStory(
  "maintenance under real applications:",
  () => new ManualHosts({}),
  (part) => {
    part(`six applications use the poolers of release ${LAST_RELEASE.version}`, async (story) => {
      await formWithRelease(story);
      await startApplications(story, story.host("m1"));
    });

    part("an upgrade of guacamole gives no error", async (story) => {
      const present = await story.package;
      const errors = await errorsDuring(story, "guacamole", async () => {
        for (const host of story.hosts) {
          await story.install(host, present);
          await story.untilOfRelease(host, present);
          await untilAllStream(story);
        }
        await page.inline("guacamole upgrade finish", story.host("m1"), { answers: { "[y/N]": "y" } });
      });
      expect(errors).toEqual({});
    });

    part("a parameter that needs a restart gives no error", async (story) => {
      const errors = await errorsDuring(story, "parameter", () =>
        page.inline("guacamole config set max_connections=300 --restart", story.host("m1")),
      );
      await untilEachSays(story, "SHOW max_connections", "300");
      expect(errors).toEqual({});
    });

    part("a minor update gives no error", async (story) => {
      const program = `readlink /proc/$(head -n 1 ${story.dataDirectory}/postmaster.pid)/exe`;
      const errors = await errorsDuring(story, "minor update", async () => {
        for (const host of story.hosts) {
          await pretendOlderMinor(host);
          await page.run("minor-version", host, { only: "apt-get", answers: { "[Y/n]": "y" } });
          expect(await succeed(host, program)).toContain("(deleted)");
        }
        await page.run("minor-version", story.host("m1"), { only: "guacamole" });
      });
      for (const host of story.hosts) expect(await succeed(host, program)).not.toContain("(deleted)");
      expect(errors).toEqual({});
    });

    part(
      "a reboot gives errors only to the clients of that host's pooler, once for each connection",
      async (story) => {
        const { failoverCount } = await story.now();
        for (const host of story.hosts) {
          const isUsed = (await poolers(story)).some(
            ({ member, clients }) => member === host.name && clients !== 0,
          );
          const errors = await errorsDuring(
            story,
            `reboot of ${host.name}, pooler ${isUsed ? "in use" : "unused"}`,
            async () => {
              // The hardest case is a host that has both the clients and the primary.
              if (isUsed && (await story.primary()) !== host)
                await succeed(host, `guacamole switchover ${host.name} --yes`);
              await untilServing(story);
              await host.reboot();
            },
          );
          if (!isUsed) expect(errors).toEqual({});
          for (const each of Object.values(errors)) expect(each.length).toBeLessThanOrEqual(POOL_SIZE_MAX);
        }
        expect(await story.now()).toMatchObject({ failoverCount });
      },
    );

    part("a major upgrade gives no error", async (story) => {
      const { m1 } = threeOf(story);
      for (const host of story.hosts) await host.installPostgres(18);
      await suitOlderMinor(story, ["orders"]);
      const errors = await errorsDuring(story, "major upgrade", async () => {
        for (const block of ["dry-run", "rehearse", "upgrade"]) await page.run(block, m1);
        await untilAllCommit(story);
        await page.run("afterwards", m1, { only: "finish" });
      });
      await untilEachSays(story, "SELECT current_setting('server_version_num')::int / 10000", "18");
      for (const each of [...applications, haproxy]) await each?.remove();
      expect(errors).toEqual({});
    });
  },
  whyNoApplications() ?? DebianHosts.refusal(),
);
