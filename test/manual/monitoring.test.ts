/**
 * docs/guide/monitoring.md and docs/reference/alerts-and-metrics.md, from the quick start's cluster: a webhook with a receiver on a host of its own,
 * a hook, and an alert of Debian's Prometheus for a killed primary.
 */
import { expect } from "bun:test";
import { regex, wording } from "../support/wording/wording.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/monitoring.md", "docs/reference/alerts-and-metrics.md");
const systemd = new Page("docs/reference/systemd-and-containers.md");

/** One request on standard input, as systemd hands it over. It keeps what a signature is made of. */
const RECEIVER = `#!/bin/bash
while IFS=$': \\r' read -r name value && [ -n "$name" ]; do
  case "\${name,,}" in
    content-length) length=$value ;;
    webhook-id) id=$value ;;
    webhook-timestamp) timestamp=$value ;;
    webhook-signature) signature=$value ;;
  esac
done
echo "$id $timestamp $signature $(head -c "$length")" >>/root/requests
printf 'HTTP/1.1 204 No Content\\r\\n\\r\\n'
`;

async function restart(story: ManualHosts, receivers: number): Promise<void> {
  for (const host of story.hosts) {
    await page.inline("systemctl restart", host);
    await story.untilWhole();
  }
  await story.until("each host has reported its receivers", async () => {
    const tried = await story.host("m1").succeed("sh", "-c", "guacamole notify test || true");
    return tried.match(/ accepted /g)?.length === receivers * story.hosts.length;
  });
}

describeManual(import.meta.path, {}, (part) => {
  part("each host reaches the webhook, and the signature is as described", async (story) => {
    await story.startCluster();
    const [m1, app] = [story.host("m1"), await story.addHost()];
    app.write("/root/receiver", RECEIVER);
    await app.succeed(
      "systemd-run",
      "systemd-socket-activate",
      "-l",
      "8080",
      "--inetd",
      "-a",
      "/bin/bash",
      "/root/receiver",
    );
    await page.run("secret", story.hosts);
    const secret = await m1.succeed("cat", "/etc/guacamole/webhook.secret");
    for (const host of story.hosts)
      await host.succeed("sh", "-c", 'printf %s "$0" >/etc/guacamole/webhook.secret', secret);
    page.configure("webhook", story.hosts, { fill: { "https://alerts.example": "http://10.0.0.9:8080" } });
    await restart(story, 1);
    await page.session("test", story.hosts);
    const [id = "", timestamp = "", signature = "", ...body] = (
      await app.succeed("tail", "-n1", "/root/requests")
    )
      .trim()
      .split(" ");
    const values = [`ID=${id}`, `TIMESTAMP=${timestamp}`, `BODY=${body.join(" ")}`];
    expect(`v1,${(await m1.succeed("env", ...values, "sh", "-c", page.text("verify"))).trim()}`).toBe(
      signature,
    );
  });

  part("the program is told of a pause", async (story) => {
    const m1 = story.host("m1");
    await page.write("program", story.hosts);
    page.configure("hook", story.hosts);
    await restart(story, 2);
    await m1.succeed("guacamole", "pause", "--reason", "a drill");
    await story.until("the journal has it", async () =>
      regex`\[orders\] warning: .*${wording("paused-automatic-failover", "a drill")}`.test(
        await m1.succeed("journalctl", "-t", "guacamole-event"),
      ),
    );
    await m1.succeed("guacamole", "resume");
  });

  part("with the drop-in, a hook can gain rights", async (story) => {
    const m1 = story.host("m1");
    // Like `sudo`, this program is setuid root, and needs a capability to change its groups.
    await m1.succeed("install", "-m", "4755", "/usr/bin/setpriv", "/usr/local/bin/become");
    const hook = "#!/bin/sh\nexec /usr/local/bin/become --reuid=0 --regid=0 --clear-groups id\n";
    await m1.succeed("sh", "-c", 'printf %s "$0" >/usr/local/bin/guacamole-event', hook);
    const tried = () => m1.succeed("sh", "-c", "guacamole notify test 2>&1 || true");
    expect(await tried()).toContain("Operation not permitted");
    await systemd.write("privileges", m1);
    await systemd.inline("systemctl daemon-reload && systemctl restart guacamole", m1);
    await story.untilWhole();
    await story.until("the hook has become root", async () => (await tried()).includes("uid=0(root)"));
  });

  part("a killed primary is one alert, which describes its remedy", async (story) => {
    const m1 = story.host("m1");
    await story.untilNoWarning();
    await page.run("files", m1);
    await page.write("configuration", m1);
    await page.run("restart", m1);
    await story.until(
      "Prometheus is ready",
      async () => (await m1.run("curl", "-sf", "localhost:9090/-/ready")).exitCode === 0,
    );
    await page.run("kill", await story.primary());
    let fired = "";
    await story.until("an alert fires", async () => {
      fired = await page.run("ask", m1);
      return fired.includes("Guacamole");
    });
    page.compare("fired", fired);
  });

  part("the package has the rules and the dashboard that the binary prints", async (story) => {
    const m1 = story.host("m1");
    await succeed(m1, `guacamole monitoring rules | cmp - ${page.code("/usr/share/guacamole/prom")}`);
    await succeed(m1, `guacamole monitoring dashboard | cmp - ${page.code("/usr/share/guacamole/graf")}`);
  });

  part("the first commands of troubleshooting answer without a majority", async (story) => {
    const m1 = story.host("m1");
    await story.untilWhole();
    await Promise.all(["m2", "m3"].map((name) => story.host(name).cutPower()));
    await story.until("m1 misses the majority", async () =>
      ((await story.seenBy(m1))?.warnings ?? []).some(({ code }) => code === "majority-lost"),
    );
    expect(await new Page("docs/guide/troubleshooting.md").run("first", m1)).toContain(
      wording("there-is-no-majority"),
    );
  });
});
