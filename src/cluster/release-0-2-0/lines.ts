/**
 * The sentences that release 0.2.0 writes into the logs of operations. They must never change (see
 * `answers.ts`).
 */
import type { CodedLine, LineCode, LineFields } from "../history/operation-lines.ts";
import { authorityText, endedTokensText, restartText, targetText } from "./words.ts";

const SENTENCES: { readonly [Code in LineCode]?: (fields: LineFields[Code]) => string } = {
  "initialize.begun": ({ member }) => `building a new PostgreSQL cluster, first on ${member}`,
  "reinitialize.begun": ({ member }) => `building ${member} anew from the primary`,
  "switchover.begun": ({ from, to }) => `handing over from ${from} to ${to}`,
  "switchover.due": ({ from, to }) => `the scheduled switchover from ${from} to ${targetText(to)} is due`,
  "switchover.not-done": ({ reason }) => `it was not done: ${reason}`,
  "switchover.appointed": ({ member }) => `${member} is appointed`,
  "switchover.other-appointed": ({ member }) =>
    `${member} is appointed instead: the target was behind, or had not pledged in time`,
  "member.removing": ({ member }) =>
    `${member} is being removed: out of the synchronous standbys first, then out of the group`,
  "member.removed": ({ member }) => `${member} is removed`,
  "member.needed-as-primary": ({ member }) =>
    `${member} had to be appointed primary: nobody else held every acknowledged commit`,
  "restart.planned": ({ members }) => `PostgreSQL is to be started again on ${members}`,
  "restart.member": ({ member, method }) => `${member} ${restartText(method)}`,
  "restart.paused": ({ by }) => `${by} holds it: no further member is begun`,
  "restart.resumed": ({ by }) => `${by} lets it go on`,
  "restart.cancelled": ({ by, waitsFor }) =>
    waitsFor === null
      ? `it was ended by ${by}`
      : `it was ended by ${by}; ${waitsFor}, which is under way, comes back first`,
  "authority.replacing": ({ fingerprint, isHeld }) =>
    `authority ${authorityText(fingerprint)} is made; every member is to trust it beside the present one${isHeld ? ", and nothing is signed before somebody lets it go on" : ""}`,
  "authority.signing": ({ fingerprint, endedJoinTokens }) =>
    `every member trusts both: certificates are signed by ${authorityText(fingerprint)} from now on${endedTokensText(endedJoinTokens)}`,
  "authority.replaced": ({ fingerprint, cancelledBy }) => {
    const retiredText = `no member shows a certificate of ${authorityText(fingerprint)} any more: it counts for nobody from now on`;
    return cancelledBy === null ? retiredText : `it was ended by ${cancelledBy}; ${retiredText}`;
  },
  "authority.held": ({ by }) => `${by} holds it: no further step is begun`,
  "authority.resumed": ({ by }) => `${by} lets it go on`,
  "authority.cancelled": ({ by, wasSigning, endedJoinTokens }) =>
    wasSigning
      ? `it was ended by ${by}: certificates are signed by the authority from before again${endedTokensText(endedJoinTokens)}`
      : `it was ended by ${by}: the authority stays, and nothing was signed by the other one`,
  "cluster.recovering": ({ member, clusterId, was }) =>
    `${member} goes on alone as cluster ${clusterId}, which was ${was}`,
  "cluster.member-lost": ({ member }) => `${member} was left behind`,
  "cluster.recovered": ({ member, isAbandoned }) =>
    isAbandoned
      ? "The primary was another member, or was being replaced: nothing is promoted before a person says so"
      : `${member} is the whole group`,
  "operation.left-behind": () => "the group was recovered without it",
};

/**
 * The sentence functions, keyed by the code of the log line. Each function must be given the fields of a line
 * with that code.
 */
export const LINES = new Map(Object.entries(SENTENCES)) as unknown as ReadonlyMap<
  string,
  (fields: CodedLine["fields"]) => string
>;
