import { compileHoldCancel } from "./compile-hold-cancel.ts" with { type: "macro" };

/** The compiled module, in base64. */
export const HOLD_CANCEL_MODULE = compileHoldCancel();
