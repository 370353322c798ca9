/** The manual's email hook, which must work without gaining rights, as under the packages' unit. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { createInterface } from "node:readline";
import { runProgram } from "../../../src/system/program.ts";
import { blocksOf } from "../../manual/runner/blocks.ts";
import { documentAt } from "../../support/documents.ts";

const BLOCKS = blocksOf(documentAt("docs/reference/alerts-and-metrics.md"));
const block = (name: string) =>
  BLOCKS.find(({ mark }) => mark.kind === "run" && mark.name === name)?.text ?? "";

/** Has what would add a header, end the message or exceed SMTP's longest line, and what a shell would expand. */
const TEXT = `[orders] warning: pausiert wegen "Prüfung"\r\nBcc: other@example.com\n.\n$(false) %s \\n ${"x".repeat(2_000)}`;

/** Runs the hook against an SMTP server that answers the message with `verdict`. */
async function send(verdict: string) {
  const [commands, message]: [string[], string[]] = [[], []];
  await using server = createServer((socket) => {
    let isInMessage = false;
    const reply = (text: string) => socket.write(`${text}\r\n`);
    reply("220 ready");
    createInterface({ input: socket, crlfDelay: Number.POSITIVE_INFINITY }).on("line", (line) => {
      if (isInMessage && line !== ".") return void message.push(line);
      commands.push(line);
      isInMessage = line === "DATA";
      reply(isInMessage ? "354 go on" : line === "." ? verdict : "250 ok");
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const [before, after] = block("email").split("smtp://localhost");
  if (after === undefined) throw new Error("the example names another server");
  const script = `${before}smtp://127.0.0.1:${port}${after}`;
  const result = await runProgram({
    command: [
      "setpriv",
      "--no-new-privs",
      "--",
      "sh",
      "-c",
      script,
      "hook",
      "on_event",
      "warning",
      "orders",
      "paused",
    ],
    environment: { GUACAMOLE_EVENT_TEXT: TEXT },
    deadlineMs: 60_000,
  });
  return { result, commands, message };
}

test.skipIf(Bun.which("curl") === null)(
  "the event arrives as the text of one email (needs curl)",
  async () => {
    const { result, commands, message } = await send("250 queued");
    expect(result).toMatchObject({ ok: true });
    expect(commands.filter((line) => line.startsWith("RCPT"))).toEqual(["RCPT TO:<dba@example.com>"]);
    const [headers, body] = [message.slice(0, message.indexOf("")), message.slice(message.indexOf(""))];
    expect(headers).toContain("Subject: [orders] warning: paused");
    expect(headers.join()).not.toContain("Bcc");
    expect(Buffer.from(body.join(""), "base64").toString()).toBe(`${TEXT}\r\n`);
    expect(message.filter((line) => line.length > 998)).toEqual([]);
  },
);

test.skipIf(Bun.which("curl") === null)(
  "a refused email does not count as delivered (needs curl)",
  async () => {
    expect((await send("554 refused")).result).toMatchObject({ ok: false });
  },
);
