#!/bin/sh
# Installs the executable of guacamole, after verifying the signature of the checksums and then its checksum.
# It writes one file, PREFIX/bin/guacamole. 'sh install.sh --help' shows the options.

# A shell reads to the closing brace before it runs anything, so a download that was cut off does nothing.
{
  set -eu

  ADDRESS='@ADDRESS@'
  PUBLIC_KEY='@PUBLIC_KEY@'

  usage() {
    cat <<END
Usage: sh install.sh [--prefix DIRECTORY]
       curl -fsSL $ADDRESS/install.sh | sh -s -- [--prefix DIRECTORY]

Installs or upgrades DIRECTORY/bin/guacamole. DIRECTORY is /usr/local for root, and ~/.local for other users.
It needs curl or wget, and minisign or OpenSSL 3.
END
  }

  fail() {
    printf 'install.sh: %s\n' "$@" "Nothing was installed." >&2
    exit 1
  }

  has() { command -v "$1" >/dev/null 2>&1; }

  read_options() {
    if [ "$(id -u)" -eq 0 ]; then prefix=/usr/local; else prefix=${HOME:+$HOME/.local}; fi
    while [ $# -gt 0 ]; do
      case $1 in
        --prefix=*) prefix=${1#*=} ;;
        --prefix) prefix=${2:-} && [ $# -gt 1 ] && shift ;;
        -h | --help) usage && exit 0 ;;
        *) fail "'$1' is no option. The only one is --prefix DIRECTORY." ;;
      esac
      shift
    done
    case $prefix in
      '') fail "There is no directory to install into. Name one with --prefix DIRECTORY." ;;
      \~*) fail "The shell has not expanded the tilde in '$prefix'. Write \$HOME in its place." ;;
      /*) bin=${prefix%/}/bin ;;
      *) bin=$PWD/${prefix%/}/bin ;;
    esac
  }

  check_host() {
    case "$(uname -s) $(uname -m)" in
      'Linux x86_64') executable=guacamole-linux-amd64 ;;
      'Linux aarch64' | 'Linux arm64') executable=guacamole-linux-arm64 ;;
      *) fail "guacamole runs on Linux with x86-64 or arm64, and this is $(uname -s) with $(uname -m)." ;;
    esac
    has curl || has wget || fail "Neither curl nor wget is installed. Install one of them."
    # Before version 3, OpenSSL's command line cannot verify Ed25519.
    has minisign || openssl pkeyutl -help 2>&1 | grep -q -e -rawin ||
      fail "Neither minisign nor OpenSSL 3 is installed, so the signature cannot be verified. Install minisign (on Red Hat, from EPEL)."
    existing=$bin
    while [ ! -e "$existing" ]; do existing=$(dirname "$existing"); done
    if [ ! -d "$existing" ] || [ ! -w "$existing" ]; then
      fail "$existing is no directory that you can write to. Run this as root, or choose another with --prefix DIRECTORY."
    fi
    [ ! -d "$bin/guacamole" ] || fail "$bin/guacamole is a directory. Choose another place with --prefix DIRECTORY."
  }

  download() {
    if has curl; then curl -fsSL --retry 3 -o "$1" "$ADDRESS/$1"; else wget -q -O "$1" "$ADDRESS/$1"; fi ||
      fail "$ADDRESS/$1 could not be downloaded."
  }

  # minisign's keys and signatures begin with 2 bytes for the algorithm and 8 for the key's id. What is signed
  # is the file's BLAKE2b-512 hash. The constant is the DER header of an Ed25519 public key.
  verify_with_openssl() {
    {
      echo MCowBQYDK2VwAyEA | openssl base64 -d
      echo "$PUBLIC_KEY" | openssl base64 -d | tail -c 32
    } >key.der &&
      sed -n 2p SHA256SUMS.minisig | openssl base64 -d -A | tail -c 64 >signature &&
      openssl dgst -blake2b512 -binary -out digest SHA256SUMS &&
      openssl pkeyutl -verify -pubin -keyform DER -inkey key.der -rawin -in digest -sigfile signature >/dev/null
  }

  verify_signature() {
    if has minisign; then minisign -V -q -P "$PUBLIC_KEY" -m SHA256SUMS; else verify_with_openssl; fi ||
      fail "The signature of $ADDRESS/SHA256SUMS is not valid for the key $PUBLIC_KEY." \
        "The files were changed, or a release is being published. Try again later."
  }

  verify_checksum() {
    grep -Fqx "$(sha256sum "$executable")" SHA256SUMS ||
      fail "$ADDRESS/$executable does not have the signed checksum." \
        "The file was changed, or a release is being published. Try again later."
  }

  # The rename replaces an earlier executable in one step, and processes that run keep their file.
  put_in_place() {
    (umask 022 && mkdir -p "$bin") || fail "$bin could not be created."
    staged=$(mktemp "$bin/.guacamole.XXXXXX") || fail "$bin could not be written to."
    cp "$executable" "$staged" || fail "$bin could not be written to."
    chmod 755 "$staged"
    version=$("$staged" version </dev/null) ||
      fail "The executable does not run here. It needs glibc 2.17, on x86-64 also SSE4.2, and a mount without noexec."
    mv -f "$staged" "$bin/guacamole"
  }

  print_next_steps() {
    printf 'Installed %s as %s\n' "$version" "$bin/guacamole"
    if grep -q '  UNTESTED$' SHA256SUMS; then
      echo "WARNING: This is an UNTESTED trial, whose tests may not have passed. Do not use it in production."
    fi
    found=$(command -v guacamole) || found=
    case $found in
      "$bin/guacamole") ;;
      '') printf '%s is not in your PATH. Add it, or type the whole path.\n' "$bin" ;;
      *) printf 'Your PATH finds %s instead. Change it, or type the whole path.\n' "$found" ;;
    esac
    cat <<END

Next, run 'guacamole demo' to watch two failovers on this machine. It needs PostgreSQL 15 or later:
  Debian, Ubuntu:  sudo apt-get install postgresql
  Red Hat, Fedora: sudo dnf install postgresql-server postgresql-contrib
Debian's package also starts a cluster of its own on port 5432: 'guacamole doctor' says how to disable it.
For a cluster, see the manual: $ADDRESS/manual/
END
  }

  read_options "$@"
  check_host
  staged=
  downloads=$(mktemp -d)
  trap 'rm -rf "$downloads" ${staged:+"$staged"}' EXIT
  trap 'exit 1' HUP INT TERM
  cd "$downloads"

  printf 'Downloading %s\n' "$ADDRESS/$executable"
  download SHA256SUMS
  download SHA256SUMS.minisig
  verify_signature
  download "$executable"
  verify_checksum
  echo "The signature and the checksum are valid."
  put_in_place
  print_next_steps
}
