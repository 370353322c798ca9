/**
 * A program that checks the members as many HAProxies would: `bun light-client.ts PLAN`, with a `LightPlan` in JSON.
 *
 * HAProxy 2.6 was seen to open a connection for each check, to offer the last TLS session of that check, to send a request of HTTP/1.0, and
 * to end with a TLS alert and a reset. It counts an interval from the end of a check. This client does the same, but verifies no certificate,
 * names the address in its handshake, and sends a FIN before the reset.
 */
import type { Socket } from "bun";
import type { Greetings } from "./greetings.ts";
import type { PrintedCheck } from "./printed-checks.ts";

export interface LightPlan extends Greetings {
  readonly checks: readonly PrintedCheck[];
  readonly hosts: number;
  /** The hosts start evenly over this time. */
  readonly spreadMs: number;
}

/** `ssl-hello-chk` passes if the answer is an alert or a handshake. */
const HELLO_ANSWERS = [0x15, 0x16];

const plan: LightPlan = JSON.parse(process.argv[2] ?? "");
const hello = Buffer.from(plan.helloHex, "hex");
/** The hosts share each check's session, so that they need not all begin with a full handshake. */
const sessions = new Map<PrintedCheck, Buffer>();

for (let host = 0; host < plan.hosts; host++) {
  for (const check of plan.checks) setTimeout(() => repeat(check), (plan.spreadMs * host) / plan.hosts);
}

/** `health` is HAProxy's counter: the server is up from `rise` on, and starts there. */
async function repeat(check: PrintedCheck): Promise<never> {
  const { rise, fall, interMs, fastinterMs, downinterMs } = check;
  const best = rise + fall - 1;
  let health = rise;
  for (;;) {
    if (await passes(check, health)) health = health + 1 >= rise ? best : health + 1;
    else health = health > rise ? health - 1 : 0;
    await Bun.sleep(health === best ? interMs : health === 0 ? downinterMs : fastinterMs);
  }
}

async function passes(check: PrintedCheck, health: number): Promise<boolean> {
  for (const request of check.kind === "https" ? check.requests : [""])
    if (!(await passesStep(check, request, health))) return false;
  return true;
}

function passesStep(check: PrintedCheck, request: string, health: number): Promise<boolean> {
  const { hostname, port, kind } = check;
  const { promise, resolve } = Promise.withResolvers<boolean>();
  let opened: Socket | undefined;
  let isOver = false;
  const end = (hasPassed: boolean): void => {
    if (isOver) return;
    isOver = true;
    clearTimeout(timer);
    resolve(hasPassed);
    if (kind === "https") opened?.shutdown();
    opened?.terminate();
  };
  const fail = (): void => end(false);
  let timer = setTimeout(fail, check.connectMs);
  const send = (socket: Socket, bytes: string | Buffer): void => {
    clearTimeout(timer);
    timer = setTimeout(fail, check.answerMs);
    socket.write(bytes);
  };
  // Bun has the setting `ecdhCurve` and the event `session`, but its types lack them.
  const tls = {
    rejectUnauthorized: false,
    ecdhCurve: plan.groups.join(":"),
    minVersion: "TLSv1.2",
    maxVersion: "TLSv1.3",
  } as const;
  const handlers = {
    open(socket: Socket) {
      opened = socket;
      const session = sessions.get(check);
      if (isOver) socket.terminate();
      else if (kind === "connect") end(true);
      else if (kind === "hello") send(socket, hello);
      else if (session !== undefined) socket.setSession(session);
    },
    session(_: Socket, session: Buffer) {
      if (check.mayResume) sessions.set(check, session);
    },
    handshake(socket: Socket) {
      if (!isOver) send(socket, `${request}${check.sendsState ? stateHeader(check, health) : ""}\r\n`);
    },
    data(_: Socket, bytes: Buffer) {
      end(
        kind === "hello"
          ? HELLO_ANSWERS.includes(bytes[0] ?? 0)
          : /^HTTP\/1\.\d 200/.test(bytes.toString("latin1", 0, 12)),
      );
    },
    close: fail,
    error: fail,
  };
  Bun.connect({ hostname, port, socket: handlers, ...(kind === "https" && { tls }) }).catch(fail);
  return promise;
}

function stateHeader({ backend, server, hostname, port, rise, fall }: PrintedCheck, health: number): string {
  const up = health === rise + fall - 1 ? "UP" : `UP ${health - rise + 1}/${fall}`;
  const down = health === 0 ? "DOWN" : `DOWN ${health}/${rise}`;
  const about = `address=${hostname}; port=${port}; name=${backend}/${server}; node=bench`;
  return `x-haproxy-server-state: ${health >= rise ? up : down}; ${about}; weight=1/1; scur=0/0; qcur=0\r\n`;
}
