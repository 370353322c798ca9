<?php
// The verbs of ../drivers.ts, with PDO. It has no way to cancel a query.

function run(PDO $db, string $sql, int $value, int $times): int {
  $statement = $db->prepare(str_replace('$1', '?', $sql));
  for ($done = 0; $done < $times; $done++) $statement->execute([$value]);
  return $statement->columnCount();
}

function transaction(PDO $db, callable $work) {
  $db->beginTransaction();
  try {
    $result = $work();
  } catch (PDOException $error) {
    if ($db->inTransaction()) $db->rollBack();
    throw $error;
  }
  $db->commit();
  return $result;
}

$db = null;
while (($line = fgets(STDIN)) !== false) {
  [$verb, $a, $b, $c] = array_pad(explode("\t", rtrim($line, "\n")), 4, '');
  try {
    if ($verb === 'connect' || $verb === 'close') $db = null;
    if ($verb === 'connect') $db = new PDO($a, null, getenv('PGPASSWORD'), eval("return $b;"));
    echo match ($verb) {
      'version' => PHP_VERSION,
      'connect', 'close' => 'ok',
      'value' => $db->query($a)->fetchColumn(),
      'commit' => transaction($db, fn () => run($db, $a, (int) $b, (int) $c)),
      'copy' => transaction($db, fn () => $db->pgsqlCopyFromFile($a, $b)),
    }, "\n";
  } catch (PDOException $error) {
    echo 'failed: ', strtr($error->getMessage(), "\n", ' '), "\n";
  }
}
