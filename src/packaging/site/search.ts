/**
 * How the site's search matches and ranks words. Readers ask in their own words, so a section need not have every
 * word of a question. `test/project/searches.ts` has the questions that must find their answers.
 *
 * VitePress sends the functions to the browser as text, so they can use nothing from outside.
 */

/** Designs, pages for developers and the changelog would crowd out the manual's own answers. */
export const SEARCHED = /^(?:docs\/(?!development|releasing|index).*|index|roadmap\/index|SECURITY)\.md$/;

/** Returns the stem under which a word of the manual or of a question is looked up, or null for a filler word. */
function processTerm(word: string): string | null {
  const fillers = `a an and are as at be can did do does for from get happen happens has have how i if in is it me my
    of on or pg quot should the there this to use using vs what when where will with you your`;
  // The first word of each group is the one that the results highlight.
  const synonyms = `standby replica slave secondary, primary master, member node instance, host machine vm,
    postgresql postgres, reinit rebuild reinitialize reclone resync reseed, remove delete decommission,
    config configure conf, parameter guc, tls ssl, certificate cert, role user, database db, change modify edit,
    synchronous sync, asynchronous async, automatic auto automatically, manual manually, witness arbiter tiebreaker,
    pooler pgbouncer pooling, pause disable suspend, lost lose loss, hang stuck hung freeze, port firewall,
    hook callback, fail failure dead dies, centre center datacenter dc, one single standalone, two 2, three 3,
    kubernetes k8s, operating os, unreachable down offline, rpm rhel redhat rocky alma almalinux centos, vip floating,
    expire purge prune, rotate renew, pitr point-in-time, upgrade update patch, quick getting tutorial,
    why cause reason`;
  // "Promotes", "promoted" and "promotion" share a stem, as do "drop" and "dropped".
  const ending = /(?:(?<=.{6})at(?:e|ed|ing|ion)|(?<=.{3})(?:ing|ion|ie|y|i?ed|e|))(?:(?<!s)s)?$/;
  const stem = (text: string) => text.replace(ending, "").replace(/(?<=..)([bgmnpt])\1$/, "$1");
  const term = word.toLowerCase();
  if (fillers.split(/\s+/).includes(term)) return null;
  const root = stem(term);
  const groups = synonyms.split(/,\s+/).filter((group) => group.includes(root));
  return groups.map((group) => group.split(" ").map(stem)).find((stems) => stems.includes(root))?.[0] ?? root;
}

export const MINI_SEARCH = {
  options: {
    // "Fails over" counts as "failover". A name such as `data-dir` counts both whole and as its words.
    tokenize: (text: string) => [
      ...text
        .replace(/\b(fail|switch|shut|roll|back|set)\w*[ -](over|down|back|up)\b/gi, "$1$2")
        .split(/[^\p{L}\p{N}]+/u),
      ...(text.match(/\w+\.(?:conf|toml)\b/g) ?? []),
      ...(text.match(/[\p{L}\p{N}]+(?:[-_][\p{L}\p{N}]+)+/gu) ?? []),
    ],
    processTerm,
  },
  searchOptions: {
    // Only the last word may be unfinished, and only a long one mistyped.
    prefix: (term: string, at: number, terms: string[]) => term.length > 2 && at === terms.length - 1,
    fuzzy: (term: string) => (term.length > 6 ? 1 : false),
    weights: { prefix: 0.1, fuzzy: 0.1 },
    boost: { title: 2.5, text: 2, titles: 1 },
    // The guide has the common answers. A key of `guacamole.toml` has no heading of its own to rank it.
    boostDocument(url: string, term: string) {
      if (/[-_]/.test(term) && url.includes("/configuration.")) return 4;
      return url.includes("/guide/") ? 1.5 : /benchmarks|upgrade-notes|\/api\./.test(url) ? 0.6 : 1;
    },
  },
};
