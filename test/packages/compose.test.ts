/** "Compose" of docs/reference/systemd-and-containers.md, with Docker: psql outside the containers writes through newer sidecars, a failover and a reboot. */
import { afterAll, expect } from "bun:test";
import { appendFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { version } from "../../package.json";
import { NEW_PASSWORD, PASSWORD } from "../manual/runner/example-data.ts";
import { flawsOf, Page, succeed } from "../manual/runner/page.ts";
import { describeStory } from "../support/cluster-story.ts";
import { ComposeCluster, PROJECT } from "../support/hosts/compose-cluster.ts";
import { DebianHosts } from "../support/hosts/debian-hosts.ts";
import { PodImages } from "../support/hosts/pod-images.ts";
import { writeAnotherBuild } from "../support/releases/installed-binary.ts";
import { testedBinary } from "../support/tested-binary.ts";

const page = new Page("docs/reference/systemd-and-containers.md");
/** The first has the name that the file takes by default. */
const [BEFORE, PRESENT] = [`docker.io/library/guacamole:${version}`, "localhost/guacamole:present"];
const PORTS = [5441, 5442, 5443];

let connection = "";
let formerRelease = "";
/** The numbers of the rows that psql has reported as written. */
const acknowledged: number[] = [];
let isWriting = true;
let writer: Promise<void> | undefined;
afterAll(() => {
  isWriting = false;
  return writer;
});

const psql = ({ host }: ComposeCluster, text: string, target = connection) =>
  host.run("env", `PGPASSWORD=${PASSWORD}`, "psql", "-XAtqc", text, target);

/** Each row has a psql of its own, which has to find the primary. */
async function write(story: ComposeCluster): Promise<void> {
  for (let row = 1; isWriting; row += 1) {
    if ((await psql(story, `INSERT INTO notes VALUES (${row})`)).exitCode === 0) acknowledged.push(row);
    await Bun.sleep(100);
  }
}

async function expectWritesGoOnAndNoneLost(story: ComposeCluster): Promise<void> {
  const before = acknowledged.length;
  await story.until("psql writes", async () => acknowledged.length >= before + 5);
  const wanted = [...acknowledged];
  const there = new Set((await psql(story, "SELECT id FROM notes")).stdout.split("\n").map(Number));
  expect(wanted.filter((row) => !there.has(row))).toEqual([]);
}

/** By the servers themselves. @returns the name of the primary. */
async function untilEachPortAnswers(story: ComposeCluster, address = "127.0.0.1"): Promise<string> {
  const role =
    "SELECT CASE WHEN pg_is_in_recovery() THEN (SELECT count(*) FROM pg_stat_wal_receiver) ELSE 2 END";
  let roles: readonly string[] = [];
  await story.until("one port leads to a primary, and two to standbys", async () => {
    const asked = PORTS.map((port) => psql(story, role, `postgresql://app@${address}:${port}/orders`));
    roles = (await Promise.all(asked)).map(({ stdout }) => stdout.trim());
    return roles.toSorted().join() === "1,1,2";
  });
  await story.untilWhole();
  return story.names[roles.indexOf("2")] ?? "";
}

const addToEnvironment = ({ host }: ComposeCluster, line: string) =>
  appendFileSync(join(host.root, PROJECT, ".env"), `${line}\n`);

describeStory(
  "Compose",
  () => new ComposeCluster(),
  (part) => {
    part("starts three members, which form a cluster without root and on read-only disks", async (story) => {
      const place = join(story.directory, "before");
      mkdirSync(place);
      formerRelease = await writeAnotherBuild(join(place, "guacamole"));
      story.images.makeBases();
      story.images.build(BEFORE, join(place, "guacamole"));
      story.images.build(PRESENT, testedBinary());
      await story.provide(BEFORE, PRESENT);
      await succeed(story.host, `cd ${PROJECT}`);
      await page.run("compose-up", story.host);
      await story.seen("three members", ({ members }) => members.length === 3);
      await story.untilWhole();
      expect(await page.inline("docker compose exec db1-member guacamole status", story.host)).toContain(
        "db3",
      );
    });

    part("publishes PostgreSQL's ports, on the loopback address only", async (story) => {
      await page.run("compose-client", story.host, { only: "docker", answers: NEW_PASSWORD });
      const said = await page.run("compose-client", story.host, {
        only: "psql",
        answers: { "Password for user app:": PASSWORD, "orders=>": "CREATE TABLE notes (id int) \\g \\q" },
      });
      expect(said).toMatch(/^CREATE TABLE$/m);
      expect(flawsOf("packages/compose")).toEqual([]);
      connection = /postgresql:[^"]+/.exec(page.text("compose-client"))?.[0] ?? "";
      await untilEachPortAnswers(story);
      for (const port of PORTS) {
        const { stderr } = await psql(
          story,
          "SELECT",
          `postgresql://app@${story.host.address}:${port}/orders`,
        );
        expect(stderr).toContain("Connection refused");
      }
      writer = write(story);
      await expectWritesGoOnAndNoneLost(story);
    });

    part("keeps PostgreSQL running while each member gets a newer sidecar", async (story) => {
      const started = "SELECT pg_postmaster_start_time()";
      const [before, { stdout }] = [await story.untilWhole(), await psql(story, started)];
      expect(before.members.map(({ release }) => release)).toEqual(story.names.map(() => formerRelease));
      addToEnvironment(story, `GUACAMOLE_IMAGE=${PRESENT}`);
      for (const name of story.names) {
        await story.compose("up", "--detach", "--no-deps", `${name}-member`);
        await story.seen(`${name} is newer`, ({ members }) =>
          members.some((member) => member.name === name && member.release !== formerRelease),
        );
        await story.untilWhole();
      }
      expect(await psql(story, started)).toMatchObject({ exitCode: 0, stdout });
      await expectWritesGoOnAndNoneLost(story);
    });

    part(
      "fails over when the primary's containers die, and brings them back with newer images",
      async (story) => {
        await story.seen("commits wait for a standby", ({ reign }) => reign?.cohort.k === 1);
        const lost = await untilEachPortAnswers(story);
        await story.compose("kill", `${lost}-network`, `${lost}-member`, lost);
        await story.seen(
          "another one takes writes",
          (seen) => seen.reign?.primary !== lost && seen.isWritable,
        );
        await expectWritesGoOnAndNoneLost(story);
        await story.compose("up", "--detach", lost);
        expect(await untilEachPortAnswers(story)).not.toBe(lost);
        expect(await story.compose("ps", "--format={{.Image}}", lost)).toBe(`${PRESENT}-postgres\n`);
        await expectWritesGoOnAndNoneLost(story);
      },
    );

    part("keeps the data through 'down', and publishes on another address", async (story) => {
      await page.inline("docker compose down", story.host);
      addToEnvironment(story, page.code("GUACAMOLE_PUBLISH_ADDRESS="));
      await page.inline("docker compose up -d", story.host);
      await untilEachPortAnswers(story, story.host.address);
      await expectWritesGoOnAndNoneLost(story);
    });

    part("has the data after a reboot, and none after 'down --volumes'", async (story) => {
      await story.host.reboot();
      await succeed(story.host, `cd ${PROJECT}`);
      await page.inline("docker compose up -d", story.host);
      await untilEachPortAnswers(story);
      await expectWritesGoOnAndNoneLost(story);
      await page.inline("docker compose down --volumes", story.host);
      expect(await story.host.succeed("docker", "volume", "ls", "--quiet", "--filter=name=orders_")).toBe("");
    });
  },
  PodImages.refusal() ?? DebianHosts.refusal(13),
);
