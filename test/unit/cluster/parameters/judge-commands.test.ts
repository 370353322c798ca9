import { expect, test } from "bun:test";
import {
  describeKeysInCommands,
  directoryOfPlainCopy,
  judgeArchiveCommand,
} from "../../../../src/cluster/parameters/judge-commands.ts";

test.each([
  ["test ! -f /a/%f && cp %p /a/%f", "no", "unknown"],
  ["/bin/cp %p /a/%f", "no", "no"],
  ["cp %p /a/%f && sync /a/%f", "no", "no"],
  ["gzip < %p > /a/%f.gz", "no", "no"],
  ["cp %p /a/.part && sync /a/.part && mv /a/.part /a/%f", "unknown", "no"],
  ["cp %p /a/.part && sync /a/.part && ln /a/.part /a/%f && rm /a/.part", "unknown", "unknown"],
  ["aws s3 cp %p s3://a/%f", "unknown", "unknown"],
  ["/usr/local/bin/archive.sh %p", "unknown", "unknown"],
  ["pgbackrest --stanza=a archive-push %p", "yes", "yes"],
  ["guacamole wal archive %p /a", "yes", "yes"],
] as const)("%s: durable %s, keeps other contents %s", (command, isDurable, keepsOthers) => {
  expect(judgeArchiveCommand(command)).toEqual({ isDurable, keepsExistingFile: keepsOthers });
});

test("only the exact recipe names its directory", () => {
  expect(directoryOfPlainCopy("test ! -f /backup/wal/%f && cp %p /backup/wal/%f")).toBe("/backup/wal");
  expect(directoryOfPlainCopy("test ! -f /a/%f && cp %p /b/%f")).toBeNull();
  expect(directoryOfPlainCopy("test ! -f /a/%f && cp %p /a/%f && cp %p /b/%f")).toBeNull();
});

test.each([
  ["AWS_SECRET_ACCESS_KEY=abc wal-g wal-push %p", true],
  ["pgbackrest --repo1-s3-key-secret='abc' archive-push %p", true],
  ["pgbackrest --repo1-cipher-pass=abc archive-push %p", true],
  ["PGPASSWORD=abc push %p", true],
  ["gpg --passphrase abc -c %p", true],
  ["sshpass -p abc scp %p a:%f", true],
  ["curl -u me:abc -T %p https://a/%f", true],
  ["curl -T %p ftp://me:abc@a/%f", true],
  [". /etc/wal-g.env && wal-g wal-push %p", false],
  ['KEY="$(cat /etc/key)" TOKEN=$OTHER push %p', false],
  ["pgbackrest --repo1-s3-key-type=auto --repo1-host-key-file=a archive-push %p", false],
  ["scp -o StrictHostKeyChecking=no %p a:%f", false],
  ["curl --key /etc/client.key -T %p https://a:8443/%f", false],
])("%s holds a key: %p", (command, holds) => {
  expect(describeKeysInCommands([["archive_command", command]])).toHaveLength(Number(holds));
});
