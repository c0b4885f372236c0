# Records the result of each stage of .ci/release under a hash of its inputs, so that it counts until one of them changes.

source .ci/inputs.sh
commit=$(git rev-parse HEAD) || exit 1
GIT_INDEX_FILE=$scratch/index git read-tree "$commit" || exit 1

# for_inputs STAGE COMMAND: passes the pathspecs of the code and those of the pages separately, because git applies an
# exclusion to all pathspecs of a command.
for_inputs() {
  local list pathspecs
  for list in code_of pages_of; do
    mapfile -t pathspecs < <("$list" "$1")
    [ "${#pathspecs[@]}" = 0 ] || "$2" "${pathspecs[@]}" || return 1
  done
}

list_committed() { GIT_INDEX_FILE=$scratch/index git ls-files --stage -- "$@"; }

input_hash() { for_inputs "$1" list_committed | git hash-object --stdin; }

results_of() { echo ".kvorum/release/$(input_hash "$1")"; }

# is_unchanged PATHSPEC...: whether these files are exactly those of the commit.
is_unchanged() { git diff --quiet "$commit" -- "$@" && [ -z "$(git ls-files --others --exclude-standard -- "$@")" ]; }

has_result() { grep -qs "^$2 " "$(results_of "$1")/$1.stage"; }

# A change of code ends the recording for the whole run, because it may be in the build even after it has been undone.
is_recording=true
check_recording() {
  $is_recording || return 1
  is_unchanged "${all_code[@]}" && return
  echo "the code differs from commit $commit, so this run records no further results" >&2
  is_recording=false
  return 1
}

can_record() { check_recording && for_inputs "$1" is_unchanged; }

# run_mutants COMMAND...: runs all mutants once for each version. After a complete run, it selects only those that the
# run did not kill and those that have changed since its commit.
run_mutants() {
  local record baseline='' unkilled='' selection=() status
  record=.kvorum/release/mutants-$(package_version).commit
  [ -f "$record" ] && read -r baseline unkilled <"$record"
  if [[ -n $baseline && ($baseline != "$commit" || -n $unkilled) ]] && git merge-base --is-ancestor "$baseline" "$commit" 2>/dev/null; then
    selection=(--since "$baseline" ${unkilled:+--also "$unkilled"})
  else
    rm -f "$record"
  fi
  "$@" --save-unkilled "$scratch/unkilled" "${selection[@]}"
  status=$?
  if [ -f "$scratch/unkilled" ] && can_record mutants; then
    mkdir -p .kvorum/release && echo "$commit $(cat "$scratch/unkilled")" >"$record"
  fi
  return "$status"
}

package_version() { node --print 'require("./package.json").version'; }

# Prints the required stages that have not passed on the commit, and fails if there are any.
report_pending() {
  local name pending=()
  for name in "${stages[@]}"; do
    has_result "$name" passed && continue
    pending+=("$name")
    has_result "$name" failed && echo "stage $name failed"
    has_result "$name" not-run && echo "stage $name cannot run on this machine"
  done
  if [ "${#pending[@]}" = 0 ]; then
    is_unchanged . && echo "every stage has passed on commit $commit" && return
    echo "commit $commit has passed, but the files differ from it"
  else
    echo "not passed on commit $commit: ${pending[*]}"
  fi
  return 1
}

# run_and_record [--status | STAGE...]: runs the named stages, or else those that have not passed with their inputs.
run_and_record() {
  local name is_committed
  if [ "$*" = --status ]; then
    report_pending
    return
  fi
  if check_recording && [ $# = 0 ]; then
    report_pending && return
    for name in "${stages[@]}"; do can_record "$name" && has_result "$name" passed || set -- "$@" "$name"; done
    [ $# -gt 0 ] || return 1
  fi
  select_stages "$@"
  ensure_built || return 1
  for name in "${stages[@]}" "${optional_stages[@]}"; do
    is_selected "$name" || continue
    if can_record "$name"; then is_committed=true; else is_committed=false; fi
    run_stages "$name"
    if $is_committed && can_record "$name"; then
      mkdir -p "$(results_of "$name")" && cp "$scratch/$name.stage" "$(results_of "$name")/"
    else
      echo "the result of stage $name is not recorded, because its files differ from commit $commit" >&2
    fi
  done
  report_pending
  summarize
}
