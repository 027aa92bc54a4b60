# shellcheck shell=bash
# The start of every script in this folder.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH="$PWD/node_modules/.bin:$PATH"
# Tools are installed outside the repository.
cache="${XDG_CACHE_HOME:-$HOME/.cache}/onecount"

skip() { echo "SKIPPED: $*"; }

# Sets `parts` to the named parts, or to all of them.
# Usage: select_parts "ALL PARTS" [PART...]
select_parts() {
  local all="$1" part
  shift
  read -ra parts <<<"${*:-$all}"
  for part in "${parts[@]}"; do
    if [[ " $all " != *" $part "* ]]; then
      echo "Unknown part \"$part\". Expected any of: $all" >&2
      exit 2
    fi
  done
}

# Runs a command, and prints its duration. All durations are printed again if the script succeeds.
step() {
  local started=$SECONDS line
  current_step="$*"
  trap finish EXIT
  printf '\n==> %s\n' "$*"
  "$@"
  printf -v line '%5d s  %s' "$((SECONDS - started))" "$*"
  echo "$line"
  durations+="$line"$'\n'
}
durations=

# After a failure, the log must end with its cause, because people and log viewers often read only the end.
finish() {
  if [ $? = 0 ]; then
    printf '\n%s%5d s  in total\n' "$durations" "$SECONDS"
  else
    echo "FAILED after $SECONDS s: $current_step" >&2
  fi
}

# Prints the number that selects new seeds. On GitHub, each run has the next one, even if the commit is the same, and a
# rerun repeats it. Elsewhere it comes from the commit.
get_run_number() { echo "${GITHUB_RUN_NUMBER:-$((16#$(git rev-parse HEAD | cut -c 1-4)))}"; }

# Installed projects go into memory if there is enough space, because deleting their files from a disk takes minutes.
in_memory() {
  local free
  free=$(df --output=avail /dev/shm 2>/dev/null | tail -n 1) || free=0
  if [ "$free" -gt 4000000 ]; then TMPDIR=/dev/shm "$@"; else "$@"; fi
}

# Builds and packs the package, and exports the tarball's path for .ci/check-package and the package tests.
pack_package() {
  local folder="$PWD/node_modules/.cache/onecount-packed"
  rm -rf "$folder"
  mkdir -p "$folder"
  npm pack --pack-destination "$folder" >/dev/null
  TEST_TARBALL=$(ls "$folder"/*.tgz)
  export TEST_TARBALL
}

# Puts a program on the PATH, and returns 1 if it cannot be installed.
# Usage: install_tool PROGRAM CONDA_PACKAGE [GO_PACKAGE]
install_tool() {
  local prefix="$cache/${2/=/-}" conda
  PATH="$PATH:$prefix/bin"
  if command -v "$1" >/dev/null; then return 0; fi
  if conda=$(command -v micromamba || command -v conda) &&
    "$conda" create -y -q -p "$prefix" --override-channels -c conda-forge "$2"; then return 0; fi
  # Building with Go takes minutes, so that is the last resort.
  [ $# = 3 ] && GOBIN="$prefix/bin" go install "$3"
}

install_k6() {
  install_tool k6 k6 go.k6.io/k6@v1.8.1
  # With K6 set, the tests that need k6 fail instead of skipping themselves.
  export K6="${K6:-k6}"
}

# SeaweedFS is the S3 server of the fault runs.
install_seaweedfs() { install_tool weed seaweedfs=4.18; }

install_shells() {
  install_tool pwsh powershell || skip "the printed commands in PowerShell (it could not be installed, see above)"
  install_tool zsh zsh || skip "the printed commands in zsh (it could not be installed, see above)"
}

# The browser tests use the system's browser. Chromium's headless shell is three times as fast as the full browser.
install_chromium() {
  local install=(apt-get install -y -q --no-install-recommends chromium-headless-shell)
  if command -v chromium-headless-shell >/dev/null; then :
  elif [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    echo "Cannot install Chromium without apt-get and root. The browser tests will use an installed Chrome or Chromium."
  elif ! { "${install[@]}" || { apt-get update -q && "${install[@]}"; }; }; then
    echo "Cannot install Chromium (see the error above). The browser tests will use an installed Chrome or Chromium."
  fi
  # Without a browser, the browser tests would skip themselves. With CHROMIUM set, they fail if it does not start.
  CHROMIUM=$(node --print 'require("./loadtest/tools/chromium.ts").findChromium(process.env) ?? ""')
  export CHROMIUM
  if [ -z "$CHROMIUM" ]; then
    echo "ERROR: the browser tests need Chrome or Chromium. Install one, or set CHROMIUM to its path." >&2
    return 1
  fi
}
