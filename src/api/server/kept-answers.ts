import { type ClusterSnapshot, tryReadSnapshot } from "../http/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";

interface Kept {
  readonly body: string;
  readonly headers: Headers;
}

/**
 * Reuses answers within the same millisecond, as long as the cluster state is the same. Answers contain ages in
 * milliseconds, so a later one would differ.
 *
 * Only for reads whose answer does not depend on the caller, and follows from the `ClusterSnapshot` alone.
 */
export class KeptAnswers {
  readonly #ports: ApiPorts;
  readonly #answers = new Map<string, Kept>();
  #snapshot: ClusterSnapshot | null = null;

  constructor(ports: ApiPorts) {
    this.#ports = ports;
  }

  /** @param write makes the answer if none is stored. */
  async answer(path: string, query: string, write: () => Promise<Response>): Promise<Response> {
    const snapshot = tryReadSnapshot(this.#ports);
    // A query may ask for `consistency=linearizable`.
    if (snapshot === null || query !== "") return write();
    if (this.#snapshot === null || !isSame(this.#snapshot, snapshot)) {
      this.#answers.clear();
      this.#snapshot = snapshot;
    }
    const known = this.#answers.get(path);
    if (known !== undefined) return new Response(known.body, { headers: known.headers });
    const answer = await write();
    if (answer.status !== 200) return answer;
    const kept = { body: await answer.text(), headers: answer.headers };
    const after = tryReadSnapshot(this.#ports);
    if (after !== null && isSame(snapshot, after)) this.#answers.set(path, kept);
    return new Response(kept.body, { headers: kept.headers });
  }
}

function isSame(one: ClusterSnapshot, other: ClusterSnapshot): boolean {
  return (
    Math.floor(one.nowMs) === Math.floor(other.nowMs) &&
    one.state === other.state &&
    one.raft === other.raft &&
    one.appliedIndex === other.appliedIndex &&
    one.selfStatus === other.selfStatus &&
    one.selfId === other.selfId
  );
}
