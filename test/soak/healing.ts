/**
 * After a round every host is back, and the cluster heals by itself. A person is needed only after a restore that has failed, or for
 * data that plain PostgreSQL cannot open either: then `status` says what helps, that is done, and must help.
 */
import type { ClusterDocument } from "../../src/api/status/cluster-documents.ts";
import type { Host } from "./host.ts";
import { whyPlainFails } from "./judges/control.ts";
import { guacamole } from "./operator.ts";
import { Finding } from "./subject.ts";
import { PATIENCE_MS, type World } from "./world.ts";

/** Nobody acts on a line of `status` at once. */
const ADVICE_AFTER_MS = 25_000;
/** Longer than guacamole waits for anything that stands still here. */
const ALONE_MS = 100_000;
/**
 * Commands that only show something, that need a word filled in, or that give up commits: no disk with the only copy is ever lost. Nor is a
 * slot declared that has no consumer in the books, or a second site given up.
 */
const NOT_FOLLOWED =
  /\b(list|show|status|explain|events|diff|doctor|run|supervise|consensus|forks|recover|adopt|accept-loss|[A-Z]{2,})\b|…|^(upgrade|certificates)$|^(slot add|site) /;

/** Commands that replace data. If one fails half-way, only its operator can say which data shall stay. */
const LEFT_TO_A_PERSON = /^\w+\$ guacamole (restore|recover|postgres|site) /;

const SQL_ADVICE = /(SELECT \w+\([^)]*\)) on (m\d)/g;

/** The first command of each text that can be typed as it stands. */
export function adviceIn(texts: readonly (string | null | undefined)[]): readonly string[] {
  return texts.flatMap((text) => {
    const quoted = [...(text ?? "").matchAll(/'guacamole ([^']+)'/g)].map(([, words = ""]) => words);
    return quoted.find((words) => !NOT_FOLLOWED.test(words)) ?? [];
  });
}

export class Healing {
  readonly #world: World;
  /** By code: since when every look at a healed cluster has shown it. */
  readonly #warnedSinceMs = new Map<string, number>();
  #followed = new Set<string>();

  constructor(world: World) {
    this.#world = world;
  }

  /** @throws {Finding} if the cluster stays broken. */
  async untilWhole(): Promise<void> {
    const world = this.#world;
    let adviceMs = performance.now() + ADVICE_AFTER_MS;
    const aloneUntilMs = performance.now() + ALONE_MS;
    let needsPerson = world.answers.some(
      ({ outcome, told }) => outcome === "open" && LEFT_TO_A_PERSON.test(told),
    );
    this.#followed = new Set();
    await world.comesTrue("the cluster heals, by itself or as status advises", async () => {
      const flaw = (await this.#findFlaw()) ?? findDoubt(await world.status());
      if (flaw === null) return null;
      const status = await world.status();
      const warnings = status.warnings.map(({ text }) => text).join(" ");
      const seen = `${flaw}. Status: ${status.writableReason}; ${status.decision?.text} ${warnings}`;
      if (!needsPerson && performance.now() > aloneUntilMs) {
        await this.#blameIfPlainOpens(seen);
        needsPerson = true;
      }
      if (needsPerson && performance.now() > adviceMs && status.runningOperations.length === 0) {
        const texts = [
          status.decision?.wayOut,
          status.decision?.text,
          ...status.members.map(({ detail }) => detail),
        ];
        if (await this.#follow([...texts, ...this.#warningsOf(status).map(({ hint }) => hint)]))
          adviceMs = performance.now() + ADVICE_AFTER_MS;
      }
      return `${seen} Advice followed: ${[...this.#followed].join(", ") || "none"}`;
    });
  }

  async #blameIfPlainOpens(seen: string): Promise<void> {
    const world = this.#world;
    const last = world.host(world.writers.entries.at(-1)?.host ?? "m1");
    const why = await whyPlainFails(world, last);
    if (why !== null)
      return world.say(`plain PostgreSQL does not open the data of ${last.name} either: ${why}`);
    throw new Finding(
      "the cluster is whole again without a person",
      `plain PostgreSQL opens a copy of the data of ${last.name}, but ${seen}`,
    );
  }

  /**
   * Of a healed cluster. Warnings may take a while to go, so rounds do not wait for that; the end does.
   *
   * @throws {Finding} for one that stays.
   */
  async heedWarnings(isEnd: boolean): Promise<void> {
    for (;;) {
      const warnings = this.#warningsOf(await this.#world.status());
      for (const code of this.#warnedSinceMs.keys())
        if (!warnings.some((each) => each.code === code)) this.#warnedSinceMs.delete(code);
      let hasOld = false;
      for (const { code, text, hint } of warnings) {
        if (!this.#warnedSinceMs.has(code)) this.#world.say(`status warns (${code}): ${text} ${hint}`);
        const sinceMs = this.#warnedSinceMs.get(code) ?? performance.now();
        this.#warnedSinceMs.set(code, sinceMs);
        const ageMs = performance.now() - sinceMs;
        if (ageMs > PATIENCE_MS)
          throw new Finding(`the warning ${code} ends when all is well`, `${text} ${hint}`);
        hasOld ||= ageMs > ADVICE_AFTER_MS;
        if (ageMs > ADVICE_AFTER_MS) await this.#follow([hint]);
      }
      if (warnings.length === 0 || !(hasOld || isEnd)) return;
      await Bun.sleep(2_000);
    }
  }

  #warningsOf({ warnings }: ClusterDocument): ClusterDocument["warnings"] {
    const { expectedWarnings, shape, promptServers } = this.#world;
    // After a failover between two servers, commits would wait for a standby. A delayed standby confirms none.
    const isPair = promptServers.length === 2 && shape.durability === "quorum";
    // No host is lost for good here, so nobody follows the hint to replace one.
    return warnings
      .filter(({ code }) => !expectedWarnings.has(code) && !(isPair && code === "no-failover"))
      .map((each) => (each.code === "member-unreachable" ? { ...each, hint: "" } : each));
  }

  async #follow(texts: readonly (string | null | undefined)[]): Promise<boolean> {
    for (const [advice, statement = "", name = ""] of texts.join("\n").matchAll(SQL_ADVICE)) {
      if (this.#followed.has(advice)) continue;
      this.#followed.add(advice);
      const { stderr } = await this.#world.host(name).psql([statement]);
      this.#world.say(`as status advises: ${advice} ${stderr}`);
      return true;
    }
    const words = adviceIn(texts).find((each) => !this.#followed.has(each));
    if (words === undefined) return false;
    this.#followed.add(words);
    this.#world.say("as status advises:");
    await guacamole(this.#world, words.split(" "));
    return true;
  }

  /** By PostgreSQL's word and the application's alone. */
  async #findFlaw(): Promise<string | null> {
    const { servers, delayed, writers } = this.#world;
    const sinceMs = Date.now();
    const question =
      "select case when pg_is_in_recovery() then coalesce((select status from pg_stat_wal_receiver), 'no WAL') else 'primary' end";
    const states = await Promise.all(servers.map((host) => host.ask(question, "postgres")));
    const shown = servers.map(({ name }, at) => `${name}: ${states[at] ?? "no answer"}`).join(", ");
    const isWell = (host: Host, at: number): boolean =>
      states[at] === "primary" || states[at] === "streaming" || (states[at] !== null && delayed.has(host));
    if (!servers.every(isWell) || states.filter((state) => state === "primary").length !== 1) return shown;
    await Bun.sleep(300);
    return writers.hasWrittenSince(sinceMs) ? null : `no commit is acknowledged (${shown})`;
  }
}

/** The servers are well: `status` has to say so, too. */
function findDoubt({ isWritable, members, runningOperations, raft }: ClusterDocument): string | null {
  const unwell = members.filter(
    ({ kind, state }) => kind === "data" && !["running", "streaming", "delayed"].includes(state),
  );
  if (raft.leader === null) return "Raft has no leader";
  if (!isWritable) return "commits are acknowledged, and status says that they are not";
  if (unwell.length > 0) return unwell.map(({ name, state }) => `status calls ${name} ${state}`).join(", ");
  return runningOperations.length > 0 ? "an operation does not end" : null;
}
