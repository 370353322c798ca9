/** Tells people which roles the poolers turn away. A client only hears that its password is wrong. */
import { groundOf, PASSWORD_CHANGED } from "../../cluster/pooler/refusals.ts";
import { shellWord } from "../../cluster/replication/slot-advice.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { poolerStatusOf } from "./describe-pooler.ts";

const ROLES_NAMED_MAX = 5;

/** One for all poolers and roles. */
export function describeTurnedAway(snapshot: ClusterSnapshot): Warning[] {
  const reported = snapshot.state.members.flatMap(({ id }) => poolerStatusOf(snapshot, id)?.turnedAway ?? []);
  const roles = [...new Map(reported.map(({ role, why }) => [role, why]))].sort();
  if (roles.length === 0) return [];
  const named = roles.slice(0, ROLES_NAMED_MAX).map(([role, why]) => wordsOf(role, why));
  const more = roles.length > named.length ? ` There are ${roles.length - named.length} more roles.` : "";
  const text = `${named.map((each) => each.text).join(" ")}${more}`;
  return [{ code: "pooler-role-refused", text, hint: named.map(({ hint }) => hint).join(" ") }];
}

function wordsOf(role: string, why: string): { readonly text: string; readonly hint: string } {
  if (why === PASSWORD_CHANGED)
    return {
      text: `Poolers have disconnected idle clients of ${role}, because its password was set anew.`,
      hint: `They have to log in again. 'guacamole role rotate ${shellWord(role)}' changes a password without that.`,
    };
  const { because, wayOut } = groundOf(why);
  return {
    text: `Poolers refuse logins of ${role}, because ${because}.`,
    hint: `If ${role} is to connect, ${wayOut(shellWord(role))}.`,
  };
}
