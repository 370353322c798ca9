/** Declared roles and rules for connections: what is called `in-force` is so for a client, on every member. */
import type { RolesDocument } from "../../../src/api/roles/role-documents.ts";
import { action, Finding, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

const LIMIT = "select rolconnlimit from pg_roles where rolname = 'guest'";
const RULE = "no-guests";

/** @returns the members that do not treat the role as the rule says. */
async function findDisobedient(world: World, isRejected: boolean): Promise<string | null> {
  const hosts = world.promptServers;
  const logins = await Promise.all(
    hosts.map((host) =>
      host.run([
        "psql",
        "-Xw",
        `host=${host.link.address} user=guest dbname=ledger sslmode=require`,
        "-c",
        "",
      ]),
    ),
  );
  const wrong = hosts.filter((_, at) => logins[at]?.stderr.includes("rejects connection") !== isRejected);
  return wrong.length === 0 ? null : `not on ${wrong.map(({ name }) => name).join(", ")}`;
}

/** With empty books. */
export const subject = (): Subject => {
  const role = action({
    name: "role-set",
    kind: "operator",
    choices: { limit: ["3", "5", "8"] },
    async run(scene, { limit }) {
      const answer = await scene.operate(["role", "set", "guest", "--login", "--connection-limit", limit]);
      await scene.ifDone(answer, "a role that is up to date is so on the primary", async () =>
        (await scene.world.onPrimary([LIMIT])) === limit ? null : "it is not",
      );
    },
  });

  /** Null: the last command did not tell. */
  let hasRule: boolean | null = false;
  const rule = action({
    name: "hba-rule",
    kind: "operator",
    choices: {},
    /** Adds the rule, or removes it. */
    async run(scene) {
      const add = ["add", "host", "all", "guest", "all", "reject", "--name", RULE, "--at", "1"];
      const isAdded = hasRule === false;
      const answer = await scene.operate(["hba", ...(isAdded ? add : ["remove", RULE])]);
      hasRule = { done: isAdded, refused: hasRule, open: null }[answer.outcome];
      await scene.ifDone(answer, "a rule that is set is in force", () =>
        findDisobedient(scene.world, isAdded),
      );
    },
  });

  return {
    actions: [role, rule],
    async judge(world) {
      const wanted = hasRule;
      if (wanted !== null && world.answers.length > 0)
        await world.comesTrue("every member has the rules that exit codes have told", () =>
          findDisobedient(world, wanted),
        );
      const guest = await world.until("a declared role comes into force", async () => {
        const said = await world.said<RolesDocument>(await world.primary(), "/v1/access/roles");
        if (said === null) return "no answer";
        const found = said.roles.find(({ name }) => name === "guest");
        return found === undefined || found.state === "in-force"
          ? { found }
          : `${found.state}: ${found.reason}`;
      });
      if (guest === undefined) return;
      const limit = await world.onPrimary([LIMIT]);
      if (limit !== String(guest.wish.connectionLimit))
        throw new Finding(
          "a role that is 'in-force' is as declared",
          `its limit is '${limit}', not ${guest.wish.connectionLimit}`,
        );
    },
  };
};
