// The workers of ../application.ts, for Node.js.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const { NAME, PAUSE_MS, WORKERS } = process.env;

export function runWorkers(title, packageName, request) {
  const manifest = new URL(`../../../../node_modules/${packageName}/package.json`, import.meta.url);
  console.log(`${title} ${JSON.parse(readFileSync(manifest)).version}`);
  for (let worker = 0; worker < Number(WORKERS); worker++) work(worker, request);
}

async function work(worker, request) {
  for (let number = 0; ; number++) {
    const [reference, began] = [`${NAME}-${worker}-${number}`, Date.now()];
    const failure = await request(reference).then(
      () => "",
      (error) => String(error).replaceAll(/\s+/g, " "),
    );
    console.log([worker, reference, began, Date.now(), failure].join("\t"));
    await sleep(PAUSE_MS * (0.5 + Math.random()));
  }
}
