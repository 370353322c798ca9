/**
 * Stand-ins for the images that the Containerfile begins with, since tests have no network: `debian:trixie-slim`, and `postgres:17` and
 * `postgres:18` by the steps of docker-library/postgres. All packages are Debian 13's own, except PostgreSQL 18, which it lacks. Made once, and
 * kept in `.tools` under a name that follows from how they are made.
 */
import { existsSync, mkdirSync, realpathSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fetchFromConda } from "../postgres/fetch-postgres.ts";
import { ROOT } from "../source-tree.ts";

/** Where a build has to mount `PACKAGE_SOURCE`. It is the only source that the images know. */
export const SOURCE_MOUNT = "/srv/apt";

const HOME_OF_18 = "/usr/lib/postgresql/18";

/** As in a slim image. The JIT compiler goes too: it is half of the image, and PostgreSQL does without. */
const LEFT_OUT = [
  ...["doc", "man", "info", "locale", "lintian"].map((each) => `/usr/share/${each}/*/*`),
  ...["/usr/lib/*/libLLVM*", "/usr/lib/*/libz3*", "/usr/lib/postgresql/*/lib/bitcode/*"],
  "/usr/lib/postgresql/*/lib/llvmjit*",
];
/** What the stock image installs, what the Containerfile adds, and one for `PACKAGES`. */
const OFFERED = "locales postgresql-17 ca-certificates pgbouncer pgbackrest postgresql-17-pgvector";

/** Like the stock image, it has no CA certificates and no lists of packages, and starts no cluster. Its source names one major, and has only that one here. */
const POSTGRES = `FROM localhost/debian AS common
RUN groupadd -r postgres --gid=999 \\
  && useradd -r -g postgres --uid=999 --home-dir=/var/lib/postgresql --shell=/bin/bash postgres \\
  && install -d -o postgres -g postgres -m 1777 /var/lib/postgresql \\
  && apt-get update && apt-get install -y --no-install-recommends locales postgresql-common \\
  && echo 'en_US.UTF-8 UTF-8' >> /etc/locale.gen && locale-gen \\
  && sed -ri 's/#(create_main_cluster) .*$/\\1 = false/' /etc/postgresql-common/createcluster.conf \\
  && rm -rf /var/lib/apt/lists/* /usr/share/i18n/locales/* && test ! -e /etc/ssl/certs/ca-certificates.crt
ENV LANG=en_US.utf8

FROM common
ARG MAJOR
ARG DATA
ARG KEPT
ENV PG_MAJOR=$MAJOR PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/$MAJOR/bin PGDATA=$DATA
RUN echo "deb [ trusted=yes ] file:${SOURCE_MOUNT} trixie-pgdg main $MAJOR" > /etc/apt/sources.list.d/pgdg.list \\
  && apt-get update && apt-get install -y --no-install-recommends postgresql-$MAJOR && rm -rf /var/lib/apt/lists/* \\
  && install -d -o postgres -g postgres -m 3777 /var/run/postgresql \\
  && install -d -o postgres -g postgres -m 1777 $KEPT \\
  && runuser -u postgres -- /usr/lib/postgresql/$MAJOR/bin/initdb --no-sync /tmp/tried && rm -r /tmp/tried
VOLUME $KEPT
STOPSIGNAL SIGINT
CMD ["postgres"]
`;

/** Runs in a directory with the file above, and with mounts of its own. `$1`: conda-forge's PostgreSQL 18. */
const RECIPE = `
mkdir apt
mmdebstrap --variant=minbase ${LEFT_OUT.map((path) => `--dpkgopt='path-exclude=${path}'`).join(" ")} \\
  --aptopt='DPkg::Post-Invoke { "rm -f /var/cache/apt/*.bin"; }' --dpkgopt=force-unsafe-io \\
  --customize-hook='rm -f "$1"/var/cache/apt/archives/*.deb' \\
  --customize-hook='APT_CONFIG="$MMDEBSTRAP_APT_CONFIG" apt-get install --yes --download-only --no-install-recommends ${OFFERED}' \\
  --customize-hook='mv "$1"/var/cache/apt/archives/*.deb apt' \\
  trixie root
rm -f root/etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:${SOURCE_MOUNT} ./' > root/etc/apt/sources.list
printf '#!/bin/sh\\nexit 101\\n' > root/usr/sbin/policy-rc.d
chmod 755 root/usr/sbin/policy-rc.d

home=tree${HOME_OF_18}
mkdir -p tree/DEBIAN $home/lib
grep -ohE '"(bin/[^"]+|lib/[^"/]+\\.so|share/[^"]+)"' "$1"/conda-meta/postgresql-18*.json "$1"/conda-meta/libpq-18*.json | tr -d '"' |
  grep -v llvmjit | sort -u | tar -C "$1" -ch -T - | tar -C $home -x
(cd $home && ls bin/* lib/*) | (cd "$1" && xargs -d '\\n' ldd) | sed -n 's/^\\t.* => \\(.*\\) (0x.*/\\1/p' | grep -F "$1/" |
  sed 's,.*/,,' | sort -u | while read -r name; do cp -L "$1/lib/$name" $home/lib; done
ln -s /usr/share/zoneinfo $home/share/zoneinfo
printf '%s\\n' 'Package: postgresql-18' 'Version: 18' 'Architecture: all' 'Depends: postgresql-common, tzdata' \\
  'Maintainer: tests <tests@localhost>' 'Description: PostgreSQL 18 for tests' > tree/DEBIAN/control
dpkg-deb --root-owner-group -Znone --build tree apt/postgresql-18.deb

for file in apt/*.deb; do
  plain=$(echo "$file" | tr % _)
  [ "$file" = "$plain" ] || mv "$file" "$plain"
  dpkg-deb --field "$plain"
  printf 'Filename: ./%s\\nSize: %s\\nSHA256: %s\\n\\n' "\${plain#apt/}" "$(stat -c %s "$plain")" "$(sha256sum < "$plain" | cut -c -64)"
done > Packages
for component in main 17 18; do
  place=apt/dists/trixie-pgdg/$component/binary-$(dpkg --print-architecture)
  mkdir -p $place
  awk -v RS= -v ORS='\\n\\n' "/^Package: postgresql-$component\\n/" Packages > $place/Packages
done
awk -v RS= -v ORS='\\n\\n' '!/^Package: postgresql-1[78]\\n/' Packages > apt/Packages

images() { podman --root="$PWD/storage" --runroot="$run" --storage-driver=overlay --cgroup-manager=cgroupfs --events-backend=none "$@"; }
stock() {
  images build --isolation=chroot --network=host --volume="$PWD/apt:${SOURCE_MOUNT}:ro" \\
    --build-arg=MAJOR="$1" --build-arg=DATA="$2" --build-arg=KEPT="$3" -t "localhost/postgres:$1" stock
}
run=$(mktemp -d)
trap 'rm -rf "$run"' EXIT
tar --numeric-owner -C root -c . | images import - localhost/debian
stock 17 /var/lib/postgresql/data /var/lib/postgresql/data
stock 18 /var/lib/postgresql/18/docker /var/lib/postgresql
rm -rf Packages root tree stock storage/libpod
`;

/** Has `storage`, a store of podman's, and `apt`. */
export const STOCK_IMAGES = join(
  ROOT,
  `.tools/images-${Bun.SHA256.hash(RECIPE + POSTGRES, "hex").slice(0, 12)}`,
);
/** Stands for Debian's source of packages, and for PostgreSQL's. */
export const PACKAGE_SOURCE = join(STOCK_IMAGES, "apt");

/** Why they cannot be made here; null: nothing is missing. */
export function whyNoStockImages(): string | null {
  if (process.getuid?.() !== 0) return "only root builds images";
  const missing = ["mmdebstrap", "podman", "micromamba"].find((program) => Bun.which(program) === null);
  return missing === undefined || existsSync(STOCK_IMAGES) ? null : `${missing} is not installed`;
}

/** Does nothing where it cannot be done. @throws {Error} with what mmdebstrap, apt or podman says. */
export function makeStockImages(): void {
  if (existsSync(STOCK_IMAGES) || whyNoStockImages() !== null) return;
  process.stdout.write("tests: making the images that ours are built on, once: some minutes\n");
  // An installation finds its files only at the path that it was made for.
  const wanted = ["postgresql=18", `--relocate-prefix=${HOME_OF_18}`];
  const postgres = realpathSync(dirname(fetchFromConda("image-postgresql-18", wanted, join(ROOT, ".tools"))));
  const unfinished = `${STOCK_IMAGES}.${process.pid}`;
  mkdirSync(join(unfinished, "stock"), { recursive: true });
  try {
    writeFileSync(join(unfinished, "stock/Containerfile"), POSTGRES);
    const done = Bun.spawnSync(["unshare", "--mount", "sh", "-euc", RECIPE, "sh", postgres], {
      cwd: realpathSync(unfinished),
      stdin: "ignore",
      stdout: "ignore",
    });
    if (!done.success) throw new Error(`making the images failed: ${done.stderr.toString().slice(-2000)}`);
    // Another run may have been faster.
    if (!existsSync(STOCK_IMAGES)) renameSync(unfinished, STOCK_IMAGES);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}
