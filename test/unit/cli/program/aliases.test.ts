import { expect, test } from "bun:test";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { PROGRAM } from "../../../support/command-flaws.ts";
import { startFakeMember } from "../fake-member.ts";

const groupsOf = (command: CommandUnknownOpts): CommandUnknownOpts[] =>
  command.commands.length === 0 ? [] : [command, ...command.commands.flatMap(groupsOf)];

test("each group has both or neither of list and show, and of drop and remove", () => {
  const groups = groupsOf(PROGRAM);
  const verbsOf = ({ commands }: CommandUnknownOpts) =>
    commands.flatMap((each) => [each.name(), ...each.aliases()]);
  const uneven = groups.filter((group) => {
    const count = (verb: string) => verbsOf(group).filter((each) => each === verb).length;
    return count("list") !== count("show") || count("drop") !== count("remove");
  });
  expect(groups.length).toBeGreaterThan(20);
  expect(uneven.map((group) => group.name())).toEqual([]);
});

test.each([
  ["hba list", "hba show"],
  ["member show", "member list"],
  ["slot drop missing", "slot remove missing"],
])("%s does what %s does", async (alias, command) => {
  const member = await startFakeMember();
  try {
    const { code, out } = await member.guacamole(command.split(" "));
    expect(code).not.toBe(2);
    expect(await member.guacamole(alias.split(" "))).toMatchObject({ code, out });
  } finally {
    await member.close();
  }
});
