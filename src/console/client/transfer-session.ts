/**
 * Continues a session on another member when this member does not answer. The session's ticket (its bearer
 * token) is passed between the windows with `postMessage`, because in the URL it would stay in the browser's
 * history.
 */

const READY_MESSAGE = "guacamole-console-ready";

/**
 * Opens the console of the member at this address in a new window, and sends the ticket when that window asks
 * for it.
 */
export function openConsoleAt(apiAddress: string, ticket: string): void {
  const { origin } = new URL(`https://${apiAddress}`);
  const openedWindow = open(`${origin}/console`, "_blank");
  const done = new AbortController();
  const answer = (event: MessageEvent) => {
    if (event.source !== openedWindow || event.origin !== origin || event.data !== READY_MESSAGE) return;
    openedWindow?.postMessage(ticket, origin);
    done.abort();
  };
  addEventListener("message", answer, { signal: done.signal });
}

/** Asks the window that opened this one for its ticket, if there is such a window. */
export function receiveTicket(onTicket: (ticket: string) => void): void {
  const openerWindow: Window | null = window.opener;
  if (openerWindow === null) return;
  const done = new AbortController();
  const receive = ({ source, data }: MessageEvent) => {
    if (source !== openerWindow || typeof data !== "string") return;
    done.abort();
    onTicket(data);
  };
  addEventListener("message", receive, { signal: done.signal });
  openerWindow.postMessage(READY_MESSAGE, "*");
}
