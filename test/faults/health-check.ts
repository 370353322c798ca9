/** What a load balancer learns from a member's `/primary`. */

const ANSWER_MS_MAX = 3_000;

/** `silent`: the member does not answer. Its PostgreSQL may serve all the same, and only direct clients are promised that. */
export type Health = "writable" | "refusing" | "silent";

/** @param socket the path of the member's `api.sock`. */
export async function checkPrimary(socket: string): Promise<Health> {
  try {
    const signal = AbortSignal.timeout(ANSWER_MS_MAX);
    const answer = await fetch("http://localhost/primary", { unix: socket, signal, keepalive: false });
    await answer.arrayBuffer();
    return answer.ok ? "writable" : "refusing";
  } catch {
    // The socket is gone, the connection has broken, or the time is up.
    return "silent";
  }
}
