/** What has to be undone, the latest first, also where the benchmark is interrupted. */
export class CleanUps {
  readonly #steps: (() => Promise<void>)[] = [];
  #running: Promise<unknown> = Promise.resolve();

  add(...steps: readonly (() => Promise<void>)[]): void {
    this.#steps.push(...steps);
  }

  /** After an interrupt the signal's handler and the failing benchmark both call this, and neither may exit while the other is in a step. */
  run(): Promise<void> {
    const run = this.#running.then(() => this.#runRest());
    this.#running = Promise.allSettled([run]);
    return run;
  }

  async #runRest(): Promise<void> {
    const step = this.#steps.pop();
    if (step === undefined) return;
    try {
      await step();
    } finally {
      await this.#runRest();
    }
  }
}
