/** `doctor` names a superuser whose password works from anywhere, and its command shuts that door. */
import { expect } from "bun:test";
import { APP } from "../application.ts";
import type { Laws } from "./law.ts";

export const remoteSuperuserLaws: Laws = (law) => {
  law("doctor names a superuser with a password, and its command keeps strangers out", async (cluster) => {
    const findings = async (): Promise<readonly { command: string }[]> => {
      const { stdout } = await (await cluster.primary()).shell("guacamole doctor --output json");
      return JSON.parse(stdout).filter(({ code }: { code?: string }) => code === "remote-superuser");
    };
    const dsn = (await cluster.dsn()).replace(`//${APP.user}@`, "//chief@");
    expect(await findings()).toEqual([]);

    await cluster.administer("postgres", `CREATE ROLE chief SUPERUSER LOGIN PASSWORD '${APP.password}'`);
    expect(await cluster.application.query(dsn, "SELECT current_user")).toBe("chief");
    const found = await findings();
    expect(found).toHaveLength(1);
    await cluster.operate(found[0]?.command ?? "false");
    expect((await cluster.application.attempt(dsn, "SELECT")).stderr).toContain("rejects connection");
    expect(await findings()).toEqual([]);

    await cluster.operate("guacamole role set chief && guacamole role rotate chief --overlap 0s");
    const [forLogins] = await findings();
    await cluster.operate(forLogins?.command ?? "false");
    expect(await findings()).toEqual([]);
    await cluster.operate("guacamole role drop chief --yes");
  });
};
