# Records the result of each stage of .ci/release with its commit, so that a run of several hours can resume.

commit=$(git rev-parse HEAD) || exit 1
results=.kvorum/release/$commit

# A result belongs to the commit only if the files are exactly those of the commit.
is_unchanged() { [ "$(git rev-parse HEAD)" = "$commit" ] && [ -z "$(git status --porcelain)" ]; }

has_passed() { grep -qs '^passed ' "$results/$1.stage"; }

# A change ends the recording for the whole run, because it may be in the build even after it has been undone.
is_recording=true
check_recording() {
  $is_recording || return 1
  is_unchanged && return
  echo "the files differ from commit $commit, so this run records no further results" >&2
  is_recording=false
  return 1
}

# Prints the required stages that have not passed on the commit, and fails if there are any.
report_pending() {
  local name pending=()
  for name in "${stages[@]}"; do has_passed "$name" || pending+=("$name"); done
  if [ "${#pending[@]}" = 0 ]; then
    is_unchanged && echo "every stage has passed on commit $commit" && return
    echo "commit $commit has passed, but the files differ from it"
    return 1
  else
    echo "not passed on commit $commit: ${pending[*]}"
    return 1
  fi
}

# run_and_record [--status | STAGE...]: runs the named stages, or else those that have not passed on the commit.
run_and_record() {
  local name
  if [ "$*" = --status ]; then
    report_pending
    return
  fi
  if check_recording && [ $# = 0 ]; then
    report_pending && return
    for name in "${stages[@]}"; do has_passed "$name" || set -- "$@" "$name"; done
  fi
  select_stages "$@"
  ensure_built || return 1
  for name in "${stages[@]}" "${optional_stages[@]}"; do
    is_selected "$name" || continue
    run_stages "$name"
    check_recording && mkdir -p "$results" && cp "$scratch/$name.stage" "$results/"
  done
  report_pending
  summarize
}
