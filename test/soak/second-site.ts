/** A second cluster of two members, which is linked to the world's. Between rounds the first site has the writes. */
import { readFileSync } from "node:fs";
import type { ClusterDocument } from "../../src/api/status/cluster-documents.ts";
import { DATA_DIRECTORY, type Host } from "./host.ts";
import { joinAsPrinted, prepareHost, scrap } from "./joining.ts";
import { type Answer, guacamole, insist } from "./operator.ts";
import { hasArchive } from "./shape.ts";
import { Finding } from "./subject.ts";
import type { World } from "./world.ts";

export class SecondSite {
  readonly hosts: readonly [Host, Host];
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
    this.hosts = [world.host("s1"), world.host("s2")];
  }

  /** Its cluster is formed. */
  get exists(): boolean {
    return this.hosts.some(({ isOn }) => isOn);
  }

  /** What its Raft leader says. */
  status(): Promise<ClusterDocument> {
    return this.#world.until("the second site has a leader", async () => {
      const all = await Promise.all(this.hosts.map((host) => this.#world.said(host)));
      const found = all.find((each) => each !== null && each.raft.leader === each.freshness.answeredBy);
      return found == null ? "it has none" : { found };
    });
  }

  /** A command on one of its hosts. */
  operate(words: readonly string[]): Promise<Answer> {
    return guacamole(this.#world, words, { on: this.hosts[1] });
  }

  /** Unless it exists. It has no data afterwards. */
  async form(): Promise<void> {
    if (this.exists) return;
    const [world, [on, other]] = [this.#world, this.hosts];
    for (const host of this.hosts) {
      await prepareHost(world, host);
      host.startGuacamole();
    }
    await insist(world, ["form", "--name", "second"], { on });
    const { stdout } = await insist(world, ["member", "add"], { on });
    if (!(await joinAsPrinted(world, other, stdout)))
      throw new Finding("a new host joins", `${other.name} is not in`);
  }

  /** One try, by the command that `site link` prints. */
  async link(): Promise<Answer> {
    // The second site has no archive, which `status` rightly points out if the first has one.
    if (hasArchive(this.#world.shape)) this.#world.expectedWarnings.add("site-unready");
    const made = await guacamole(this.#world, ["site", "link"]);
    if (made.outcome !== "done") return made;
    const [, token, address] =
      /GUACAMOLE_LINK_TOKEN=(\S+) guacamole site follow (\S+)/.exec(made.stdout) ?? [];
    if (token === undefined || address === undefined)
      throw new Error(`no command to follow is in: ${made.stdout}`);
    return this.operate(["site", "follow", address, "--link-token", token]);
  }

  /** From whatever a try has left, as the hint of a failed `site follow` says. */
  async untilLinked(): Promise<void> {
    const world = this.#world;
    await this.form();
    await world.comesTrue("a second site is linked once nothing is in its way", async () => {
      if ((await this.status()).site != null) return null;
      if ((await world.status()).site?.other != null) await insist(world, ["site", "unlink", "--yes"]);
      const { outcome, told } = await this.link();
      return outcome === "done" ? null : told;
    });
    await this.untilFollows();
  }

  /**
   * Hands the writes back if the second site has them.
   *
   * @param isRestored the first site was set back. A member whose WAL begins after that moment waits for a command, which is given once.
   */
  async untilFollows(isRestored = false): Promise<void> {
    const world = this.#world;
    let mayCopyAnew = isRestored;
    await world.comesTrue("the first site writes, and the second follows it", async () => {
      const [first, second] = await Promise.all([world.status(), this.status()]);
      const seen = `first: ${first.site?.text} ${first.decision?.text} Second: ${second.site?.text} ${second.decision?.text}`;
      if ([first, second].some(({ runningOperations }) => runningOperations.length > 0)) return seen;
      const texts = [second.site?.text, ...second.members.map(({ detail }) => detail)];
      if (mayCopyAnew && texts.some((text) => text?.includes("'guacamole site set --anew'"))) {
        const { outcome, told } = await this.operate(["site", "set", "--anew", "--yes"]);
        mayCopyAnew = outcome !== "done";
        return told;
      }
      if (first.site?.role === "standby" && second.isWritable) return (await this.handBack()).told;
      return first.isWritable && first.site?.isStreaming === true && (await streams(this.hosts))
        ? null
        : seen;
    });
  }

  /** One try. */
  handBack(): Promise<Answer> {
    return this.operate(["site", "handover", "--yes", "--interrupt"]);
  }

  /** Until it acknowledges a commit, and the servers of the first site stream. */
  async untilLeads(): Promise<void> {
    await this.untilWrites();
    await this.#world.comesTrue("the first site follows the second", async () =>
      (await streams(this.#world.promptServers)) ? null : `${(await this.#world.status()).site?.text}`,
    );
  }

  async untilWrites(): Promise<void> {
    const [world, sinceMs] = [this.#world, Date.now()];
    await world.comesTrue("a site that has taken over acknowledges commits", async () =>
      world.writers.entries.some(({ host, sentMs }) => sentMs > sinceMs && this.has(host))
        ? null
        : (await this.status()).writableReason,
    );
  }

  has(name: string): boolean {
    return this.hosts.some((host) => host.name === name);
  }

  /** Between the sites. A host that boots meanwhile reaches everybody again. */
  setLine(isUp: boolean): void {
    const { network, members, say } = this.#world;
    say(`the line between the sites is ${isUp ? "back" : "cut"}`);
    for (const { link } of this.hosts)
      for (const member of members)
        if (isUp) network.mendBothWays(link, member.link);
        else network.cutBothWays(link, member.link);
  }

  /** How many copies the servers of both sites have begun. All hosts are on. */
  countClones(): number {
    return [...this.#world.servers, ...this.hosts]
      .map((host) => readFileSync(host.path(`${DATA_DIRECTORY}.guacamole/supervisor.log`), "utf8"))
      .reduce((sum, log) => sum + log.split("supervisor.clone.started").length - 1, 0);
  }

  /** Its hosts are off afterwards, with empty disks. */
  async scrap(): Promise<void> {
    await Promise.all(this.hosts.map((host) => scrap(this.#world, host)));
  }
}

/** By PostgreSQL's word. */
async function streams(hosts: readonly Host[]): Promise<boolean> {
  const states = hosts.map((host) => host.ask("select status from pg_stat_wal_receiver", "postgres"));
  return (await Promise.all(states)).every((state) => state === "streaming");
}
