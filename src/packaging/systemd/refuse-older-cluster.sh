# Both packages run this before an upgrade unpacks anything. The new program cannot run a cluster below feature level 11, so this refuses
# while the member or the supervisor of such a cluster runs. Once both are stopped, the operator needs the new program for the migration.
# Only the installed program is there to ask. A cluster whose level it does not tell passes, because the new program checks again.
main=/etc/guacamole/guacamole.toml
# Variables of the caller could lead to another cluster.
level_from() {
  env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin BUN_JSC_structureHeapSizeInKB=131072 BUN_JSC_jitMemoryReservationSize=16777216 \
    timeout 60 "$@" --output json </dev/null 2>/dev/null | sed -n 's/^  "featureLevel": \([0-9]*\),*$/\1/p' | grep .
}
is_older() { [ "${1:-0}" -gt 0 ] && [ "$1" -lt 11 ]; }
# Root would leave files that the member cannot open. The first releases have no --config here, and no further clusters.
stored_level() {
  level_from runuser -u postgres -- /usr/bin/guacamole recover inspect --config "$1" ||
    { [ "$1" = $main ] && level_from runuser -u postgres -- /usr/bin/guacamole recover inspect; }
}
# A supervisor belongs to the file that names its data directory. If no file does, it belongs to the host's first cluster.
has_supervisor() {
  for process in $(grep -lszx supervise /proc/[0-9]*/cmdline); do
    directory=$(tr '\0' ' ' <"$process" | sed -n 's,^/usr/bin/guacamole supervise .*--data-dir \(.*\) --bin-dir .*,\1,p')
    [ -n "$directory" ] || continue
    owners=$(grep -lsF -e "$directory\"" -e "$directory'" $main /etc/guacamole/clusters/*.toml)
    if echo "${owners:-$main}" | grep -qxF "$1"; then return 0; fi
  done
  return 1
}

for config in $main /etc/guacamole/clusters/*.toml; do
  [ -e "$config" ] || continue
  if level=$(level_from /usr/bin/guacamole consensus --config "$config"); then
    is_older "$level" || continue
  else
    is_older "$(stored_level "$config")" || continue
    if ! has_supervisor "$config"; then
      echo "guacamole: the cluster of $config is older than 0.9.0. Before you start it, run 'guacamole upgrade migrate --config $config' as postgres on each host"
      continue
    fi
  fi
  cat >&2 <<END
guacamole: the cluster of $config has not finished an upgrade to 0.9.0, so this release cannot run it. Nothing was changed.
Either upgrade every member one release at a time up to 0.9.0, and run 'guacamole upgrade finish' after each, or stop guacamole,
PostgreSQL and its supervisor on all hosts, install this package again, and run 'guacamole upgrade migrate' on each. The steps are in
this release's docs/upgrade-notes.md.
END
  exit 1
done
