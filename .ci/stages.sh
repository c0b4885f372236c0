# Shared by .ci/run and .ci/release: runs named stages, reports on them, and installs the programs that tests need.
# The calling script lists its stages in `stages`, and defines a function `stage_<name>` for each.

set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
export CI=true
# Debian installs nginx in /usr/sbin.
export PATH=$PATH:/usr/sbin
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# Set KVORUM_CI_PROGRAMS to a directory to keep the downloaded programs between runs.
programs=${KVORUM_CI_PROGRAMS:-$scratch/programs}

# select_stages [NAME...]: limits the run to these stages. Without names, all run.
select_stages() {
  local name
  for name in "$@"; do
    [[ " ${stages[*]} " == *" $name "* ]] && continue
    echo "unknown stage $name; the stages are: ${stages[*]}" >&2
    exit 2
  done
  if [ $# -gt 0 ]; then selected=("$@"); else selected=("${stages[@]}"); fi
}

is_selected() { [[ " ${selected[*]} " == *" $1 "* ]]; }

# run_stages NAME...: runs those that are selected. Results go to files, because stages also run in subshells.
run_stages() {
  local name started result
  for name in "$@"; do
    is_selected "$name" || continue
    echo "== stage $name"
    started=$SECONDS result=passed
    "stage_${name//-/_}" || result=failed
    echo "$result $((SECONDS - started))" >"$scratch/$name.stage"
  done
}

# report_to NAME: sets `report` to the options that make Vitest also write a JSON report for the summary.
report_to() { report=(--reporter=dot --reporter=json --outputFile.json="$scratch/$1.json"); }

# vitest_run NAME ARGUMENT...
vitest_run() {
  report_to "$1"
  npx vitest run "${report[@]}" "${@:2}" 2>&1 | tee "$scratch/$1.log"
}

# Prints the result of each selected stage and the totals. Fails unless every selected stage ran and passed.
summarize() {
  # The JSON reports omit errors outside of tests.
  grep -hs -m 1 -A 12 'Unhandled Error' "$scratch"/*.log
  node scripts/summarize-ci.js "$scratch" "${selected[@]}"
}

conda_install() {
  [ -d "$programs/$1/bin" ] || micromamba create -q -y -p "$programs/$1" -c conda-forge "${@:2}" >/dev/null
}

# with_node VERSION COMMAND...: runs the command with that version of Node and its npm first in PATH.
with_node() {
  conda_install "node-$1" "nodejs=$1" || return 1
  local PATH=$programs/node-$1/bin:$PATH
  echo "on Node $(node --version)"
  "${@:2}"
}

# The programs of the integration tier. Debian's packages need root.
install_programs() {
  local missing=() entry
  # program:Debian package
  for entry in etcd:etcd-server etcdctl:etcd-client chromium:chromium nginx:nginx-light curl:curl python3:python3 \
    openssl:openssl strace:strace script:bsdutils rabbitmq-server:rabbitmq-server kcat:kcat cc:build-essential \
    pg_lsclusters:postgresql prometheus:prometheus promtool:prometheus zsh:zsh fish:fish systemd-analyze:systemd \
    age:age; do
    command -v "${entry%%:*}" >/dev/null || missing+=("${entry#*:}")
  done
  # etcd's client libraries have no program of their own.
  for entry in golang-go golang-etcd-server-dev python3-etcd3; do
    dpkg-query -W -f '${Status}' "$entry" 2>/dev/null | grep -q 'ok installed' || missing+=("$entry")
  done
  if [ "${#missing[@]}" -gt 0 ]; then
    # RUNLEVEL=1 keeps the packages from starting their services: the tests start their own.
    apt-get update -qq &&
      RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null ||
      return 1
  fi
  conda_install kubernetes kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=4 &&
    npm install --silent --no-save --prefix "$programs/bun" "@oven/bun-linux-$(uname -m | sed 's/x86_64/x64/')@1"
}

# Tells the tests where `install_programs` put the programs that are not in PATH.
locate_programs() {
  BUN_BIN=$(echo "$programs"/bun/node_modules/@oven/*/bin)
  POSTGRES_BIN=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -1)
  export BUN_BIN POSTGRES_BIN
  export {KUBE_APISERVER,KUBE_CONTROLLER_MANAGER,KUBECTL,HELM}_BIN=$programs/kubernetes/bin
}
