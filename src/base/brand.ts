declare const brand: unique symbol;

/**
 * A nominal type, which keeps values of the same primitive type apart: an `Epoch` is a number, but not every
 * number is an `Epoch`. Only a parser or an explicit cast creates a branded value.
 */
export type Brand<T, Name extends string> = T & { readonly [brand]: Name };
