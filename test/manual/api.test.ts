/** The recipes of docs/reference/api.md from a host that is no member, and the example of docs/reference/spec.md. */
import { expect } from "bun:test";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { describeManual, type ManualHosts, tokenIn } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";
import { Terminal } from "./runner/terminal.ts";

const page = new Page("docs/reference/api.md");
const spec = new Page("docs/reference/spec.md");

/** The lines of the first recipe that the others presuppose. */
let prelude = "";

/** A block in one shell, which keeps its variables. */
const script = (name: string): string => `set -e\n${prelude}\n${page.text(name)}`;
const run = async (story: ManualHosts, name: string): Promise<string> =>
  (await succeed(story.host("app"), script(name))).trim();

async function untilEach(story: ManualHosts, sql: string, wanted: string): Promise<void> {
  const each = async () => (await Promise.all(story.hosts.map((host) => story.sql(host, sql)))).join(" ");
  await story.until(`'${sql}' gives ${wanted}`, async () => (await each()) === wanted);
}

describeManual(import.meta.path, {}, (part) => {
  part("a token and the CA open the API, and so does the socket", async (story) => {
    const [, app] = await Promise.all([story.startCluster(), story.addHost()]);
    const m1 = story.host("m1");
    await Promise.all([m1.install("jq"), app.install("jq")]);
    const token = tokenIn(await page.run("credentials", m1));
    copyFileSync(join(m1.root, "root/ca.crt"), join(app.root, "root/ca.crt"));
    const connect = page.text("connect", { fill: { "gcm_…": token } });
    expect((await succeed(app, connect)).trim()).toBe("m1");
    prelude = connect.split("\n").slice(0, 2).join("\n");
    expect((await page.run("socket", m1)).trim()).toBe("orders");
    page.compare("problem", await run(story, "error"));
  });

  part("a repeated request takes effect once", async (story) => {
    expect(await run(story, "key")).not.toContain("urn:guacamole:problem");
    expect((await story.now()).pauses).toHaveLength(1);
    const withoutKey = page.text("key").replaceAll(/-H "[^"]*"/g, "");
    expect(await succeed(story.host("app"), `${prelude}\n${withoutKey}`)).toContain("paused-already");
    await story.host("m1").succeed("guacamole", "resume");
  });

  part("a stale change and a dry run change nothing", async (story) => {
    const [generation = "", refusal] = (await run(story, "if-match")).split(/\s+/);
    expect(refusal).toBe("stale-generation");
    expect(await run(story, "dry-run")).toContain("128MB");
    expect(await run(story, "consistency")).toBe(generation);
    await untilEach(story, "SHOW work_mem", "64MB 64MB 64MB");
  });

  part("a switchover is awaited, and seen in the stream", async (story) => {
    await story.untilWhole();
    const stream = new Terminal(story.host("app"), script("stream"));
    await story.until("the stream has begun", async () => stream.output.includes("data: "));
    expect(await run(story, "operation")).toStartWith("succeeded");
    expect(await story.sql(story.host("m2"), "SELECT pg_is_in_recovery()")).toBe("f");
    await story.until("the stream tells of it", async () =>
      /"name":"primary.appointed".*m2/.test(stream.output),
    );
    await stream.interrupt();
    const ids = [...stream.output.matchAll(/^id: (\d+)/gm)].map(([, id]) => Number(id));
    const second = (await run(story, "paging")).split("\n").map((line) => JSON.parse(line).id);
    expect(second).toEqual(ids.slice(2, 4));
  });

  part("the OpenAPI document is saved", async (story) => {
    await run(story, "openapi");
    expect(await story.host("app").succeed("jq", "-r", ".openapi", "/root/openapi.json")).toStartWith(
      "3.0.3",
    );
  });

  part("the example of the spec reaches PostgreSQL", async (story) => {
    const m1 = story.host("m1");
    await story.untilWhole();
    await spec.write("spec", m1);
    await spec.run("apply", m1);
    await untilEach(story, "SHOW work_mem", "32MB 32MB 128MB");
    await untilEach(
      story,
      "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'wal_archiver'",
      "1 1 1",
    );
    await untilEach(story, "SELECT datdba::regrole FROM pg_database WHERE datname = 'orders'", "app app app");
    await succeed(m1, "guacamole apply -f spec.yaml --dry-run");
  });
});
