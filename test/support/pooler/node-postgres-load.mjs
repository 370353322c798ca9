// Clients of node-postgres, each with one connection, until the standard input ends. Then it prints what they have seen, as JSON.
// A writer runs a transaction with a prepared statement; a client that gets an error connects again.
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";

const { clients, restMs } = JSON.parse(process.argv[2]);
const seen = { connects: 0, reads: 0, acknowledged: [], errors: [], longestWaitMs: 0 };
let isOver = false;
process.stdin.resume().on("end", () => {
  isOver = true;
});

async function work(client, isReader) {
  if (isReader) {
    await client.query({ name: "read", text: "SELECT max(id) FROM pooled WHERE id > $1", values: [0] });
    seen.reads += 1;
    return;
  }
  await client.query("BEGIN");
  const insert = { name: "write", text: "INSERT INTO pooled (note) VALUES ($1) RETURNING id", values: ["x"] };
  const { rows } = await client.query(insert);
  await client.query("COMMIT");
  seen.acknowledged.push(Number(rows[0].id));
}

async function run(place) {
  while (!isOver) {
    const client = new pg.Client(place);
    let lost = null;
    client.on("error", (error) => {
      lost ??= error;
    });
    try {
      await client.connect();
      seen.connects += 1;
      while (!isOver) {
        const beganAtMs = performance.now();
        await work(client, place.database.endsWith("_ro"));
        seen.longestWaitMs = Math.max(seen.longestWaitMs, performance.now() - beganAtMs);
        // Unevenly, so that queries also arrive just as a pause begins or ends.
        await sleep(2 * restMs * Math.random());
      }
    } catch (error) {
      seen.errors.push(`${place.port} ${place.database}: ${(lost ?? error).message}`);
      await sleep(restMs);
    }
    await client.end();
  }
}

await Promise.all(clients.map(run));
process.stdout.write(JSON.stringify(seen));
