/** A source of random numbers. The simulator derives all of its random numbers from one seed. */
export interface Random {
  /** Returns a random integer from `min` to `max`, both inclusive. */
  integer(min: number, max: number): number;
}
