import { type Hides, isSecretParameter, mayCarrySecret } from "../../cluster/spec/secrets.ts";
import { type Caller, mayDo } from "../http/access.ts";

/** Which parameter values are hidden from a caller. Commands are visible only to `admin`, who can set them. */
export function hiddenFrom({ scopes }: Caller): Hides {
  return mayDo(scopes, "admin") ? isSecretParameter : mayCarrySecret;
}
