import type { MemberId } from "../../base/ids.ts";
import { READ_SETTINGS } from "../../cluster/parameters/calls.ts";
import type { ApiPorts } from "../http/ports.ts";

const PARAMETER = "shared_preload_libraries";

/** The libraries that a member's server has preloaded, without their directories. Null: it does not say. */
export async function librariesOf(ports: ApiPorts, id: MemberId): Promise<readonly string[] | null> {
  const answer = await ports.ask(id, READ_SETTINGS, { names: [PARAMETER] });
  const found = answer.ok ? answer.value.settings.find(({ name }) => name === PARAMETER) : undefined;
  if (found === undefined) return null;
  const names = found.setting
    .split(",")
    .map((each) => each.trim().replaceAll(/^"|"$/g, "").replace(/^.*\//, "").replace(/\.so$/, ""));
  return names.filter((name) => name !== "");
}
