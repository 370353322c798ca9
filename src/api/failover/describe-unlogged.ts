/** The unlogged tables in `explain`. They are looked for only when somebody asks. */
import { UNLOGGED_TABLES } from "../../cluster/failover/calls.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import type { ExplanationDocument } from "./failover-documents.ts";

type Described = Pick<ExplanationDocument, "unlogged">;

/** Each look opens a session in every database, so a program that polls gets the same answer for this long. */
const KEPT_MS = 3_000;

export function unloggedDescriber(): (ports: ApiPorts, snapshot: ClusterSnapshot) => Promise<Described> {
  let kept: { readonly untilMs: number; readonly answer: Promise<Described> } | null = null;
  return (ports, snapshot) => {
    if (snapshot.state.reign === null) return Promise.resolve({});
    if (kept === null || snapshot.nowMs >= kept.untilMs)
      kept = { untilMs: snapshot.nowMs + KEPT_MS, answer: ask(ports, snapshot) };
    return kept.answer;
  };
}

async function ask(ports: ApiPorts, snapshot: ClusterSnapshot): Promise<Described> {
  const serving = (kind: string) =>
    snapshot.state.members.find(
      ({ id }) => !isUnreachable(snapshot, id) && statusOf(snapshot, id)?.postgres.kind === kind,
    );
  const member = serving("primary") ?? serving("standby");
  const answer = member === undefined ? null : await ports.ask(member.id, UNLOGGED_TABLES, null);
  return { unlogged: answer?.ok === true ? { ...answer.value, first: [...answer.value.first] } : null };
}
