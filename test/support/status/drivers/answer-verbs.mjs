import { createInterface } from "node:readline";

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

export const readLine = async () => (await lines.next()).value;

/** Answers each line of the input with the verb that it names. */
export async function answerVerbs(verbs) {
  for (let line = await readLine(); line !== undefined; line = await readLine()) {
    const [verb, ...given] = line.split("\t");
    console.log(String(await verbs[verb](...given).catch((error) => `failed: ${error.message}`)));
  }
  process.exit();
}

/** The answer to `cancel`, once the query has ended. */
export const endOf = (query) =>
  query.then(
    () => "ran to its end",
    (error) => (error.code === "57014" ? "cancelled" : `failed: ${error.message}`),
  );
