import { lookAtSource } from "../../postgres/site/look-at-source.ts";
import { surveyPrimary } from "../../postgres/site/survey-primary.ts";
import type { Configuration } from "../configuration.ts";
import type { Programs } from "../programs.ts";
import type { Answers, Question } from "../socket/questions.ts";
import { RequestRefused } from "../socket/refused.ts";

/** All hosts have the same login. @throws {RequestRefused} if the primary goes away before it has told its facts. */
export function askAboutSource(
  { configuration, installation }: { readonly configuration: Configuration; readonly installation: Programs },
  { hosts, wantsFacts }: Question<"look-at-source">,
): Promise<Answers> {
  return configuration.logins.during(hosts[0] ?? {}, async () => {
    const { binDirectory } = installation;
    const connections = hosts.map((host) => configuration.connection(host, "guacamole", null));
    const sourceLook = await lookAtSource(binDirectory, connections);
    const at = sourceLook.hosts.findIndex(({ address }) => address === sourceLook.primary?.address);
    const primary = connections[at];
    if (wantsFacts !== true || primary === undefined) return { sourceLook };
    const facts = await surveyPrimary(binDirectory, primary);
    if (!facts.ok) throw new RequestRefused("program-failed", facts.error);
    return {
      sourceLook,
      sourceFacts: { ...facts.value, hasPrograms: installation.ofMajor(facts.value.major).ok },
    };
  });
}
