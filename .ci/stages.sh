# Shared by .ci/run and .ci/release: runs named stages on Node 26 and reports on them. The calling script lists its
# stages in `stages`, those that run only by name in `optional_stages`, and defines a function `stage_<name>` for each.

set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
export CI=true
# Debian installs nginx in /usr/sbin.
export PATH=$PATH:/usr/sbin
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# Set KVORUM_CI_PROGRAMS to a directory to keep the downloaded programs between runs.
programs=${KVORUM_CI_PROGRAMS:-$scratch/programs}
optional_stages=()
# A stage returns this if the machine cannot run it. It then counts as not passed.
not_run_code=77
source .ci/programs.sh

# select_stages [NAME...]: limits the run to these stages. Without names, all of `stages` run.
select_stages() {
  local name
  for name in "$@"; do
    [[ " ${stages[*]} ${optional_stages[*]} " == *" $name "* ]] && continue
    echo "unknown stage $name; the stages are: ${stages[*]} ${optional_stages[*]}" >&2
    exit 2
  done
  if [ $# -gt 0 ]; then selected=("$@"); else selected=("${stages[@]}"); fi
  use_node 26 || exit 1
}

is_selected() { [[ " ${selected[*]} " == *" $1 "* ]]; }

# run_stages NAME...: runs those that are selected. Results go to files, because stages also run in subshells.
run_stages() {
  local name started result
  for name in "$@"; do
    is_selected "$name" || continue
    echo "== stage $name"
    started=$SECONDS result=passed
    "stage_${name//-/_}" || if [ $? = "$not_run_code" ]; then result=not-run; else result=failed; fi
    echo "$result $((SECONDS - started))" >"$scratch/$name.stage"
  done
}

# Installs the dependencies if they are missing or older than the lock file, which also builds. Otherwise, only builds.
ensure_built() {
  if [ -d node_modules ] && [ ! package-lock.json -nt node_modules ]; then npm run build; else npm ci; fi
}

# report_to NAME: sets `report` to the options that make Vitest also write a JSON report for the summary, and
# makes each test file record its CPU time.
report_to() {
  report=(--reporter=dot --reporter=json --outputFile.json="$scratch/$1.json")
  export KVORUM_CPU_TIMES=$scratch/$1.cpu
}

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
