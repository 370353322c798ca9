-- Four tables, joined by their primary keys: planning this costs more than running it.
\set aid random(1, 100000 * :scale)
\set tid random(1, 10 * :scale)
SELECT a.abalance, home.bbalance, t.tbalance, office.bbalance
FROM pgbench_accounts a
JOIN pgbench_branches home ON home.bid = a.bid
JOIN pgbench_tellers t ON t.tid = :tid
JOIN pgbench_branches office ON office.bid = t.bid
WHERE a.aid = :aid;
