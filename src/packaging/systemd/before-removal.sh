# Both packages run this before they are removed. It stops the member and the pooler, and leaves PostgreSQL running.
# Its argument is the program that stops units. It calls itself for each further cluster, with that cluster's name.
for file in /etc/guacamole/clusters/*.toml; do
  if [ -z "$2" ] && [ -e "$file" ]; then sh "$0" "$1" "$(basename "$file" .toml)" || exit; fi
done
config=${2:+/etc/guacamole/clusters/$2.toml}
ask() { runuser -u postgres -- /usr/bin/guacamole "$@" ${config:+--config "$config"} </dev/null; }
# Such a primary runs under a lease, which only its member renews, and only with a majority of the members.
is_leased() { ask topology show --output json 2>/dev/null | grep -Eq '"mode": "async"|"staleReads": "refuse"'; }

if is_leased; then
  echo "guacamole: this cluster's primary stops without its member, or without a majority of the members. 'guacamole release' leaves a plain PostgreSQL"
  ask switchover --if-here --yes || stays_primary=yes
fi
"$1" stop "guacamole${2:+@$2}.service" || exit
if [ "$stays_primary" = yes ]; then
  # The supervisor starts a temporary member, and needs the program's file for that.
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    sleep 1
    if is_leased; then
      echo "guacamole: no other member has taken over. A temporary member keeps PostgreSQL running here, at most until the host stops" >&2
      exit 0
    fi
  done
  echo "guacamole: no other member has taken over. If PostgreSQL is primary here, it stops" >&2
fi
if [ -e "${config:-/etc/guacamole/guacamole.toml}" ]; then
  # Nobody would give it new rules or certificates any more.
  ask pooler stop >/dev/null || echo "guacamole: if this host has a pooler, its PgBouncer may still run" >&2
fi
[ "$stays_primary" = yes ] || echo "guacamole: PostgreSQL and its supervisor keep running on this host, and nobody looks after them"
