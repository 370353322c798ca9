/**
 * Continues a session on another member when this member does not answer. The ticket is passed between the
 * windows with `postMessage`, because in the URL it would stay in the browser's history.
 */

const READY = "guacamole-console-ready";

/**
 * Opens the console of the member at this address in a new window, and sends the ticket when that window asks
 * for it.
 */
export function openAt(apiAddress: string, ticket: string): void {
  const { origin } = new URL(`https://${apiAddress}`);
  const opened = open(`${origin}/console`, "_blank");
  const done = new AbortController();
  const answer = (event: MessageEvent) => {
    if (event.source !== opened || event.origin !== origin || event.data !== READY) return;
    opened?.postMessage(ticket, origin);
    done.abort();
  };
  addEventListener("message", answer, { signal: done.signal });
}

/** Asks the window that opened this one for its ticket, if there is such a window. */
export function receiveTicket(use: (ticket: string) => void): void {
  const from: Window | null = window.opener;
  if (from === null) return;
  const done = new AbortController();
  const receive = ({ source, data }: MessageEvent) => {
    if (source !== from || typeof data !== "string") return;
    done.abort();
    use(data);
  };
  addEventListener("message", receive, { signal: done.signal });
  from.postMessage(READY, "*");
}
