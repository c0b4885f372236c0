# What the tests of the deployment files share. They start in the root of the clone.

set -euo pipefail
clone=$PWD

step() { echo "-- ${SECONDS} s: $*"; }

# eventually COMMAND...: repeats the command until it succeeds, and shows its last output if it never does.
eventually() {
  local output deadline=$((SECONDS + ${KVORUM_TEST_WAIT_MS:-300000} / 1000))
  until output=$("$@" 2>&1); do
    if ((SECONDS >= deadline)); then
      echo "waited in vain for $*: $output" >&2
      return 1
    fi
    sleep 1
  done
}

# manual_block PAGE START: prints a page's commands from the line that begins with START to the end of its block.
manual_block() { sed -n "/^$2/,/^\`\`\`/p" "$clone/docs/operations/$1.md" | grep -v '^```'; }

# Both use the test's own function `kvorum`.
tolerates_a_failure() { [[ $(kvorum status) == *'failures tolerated: 1'* ]]; }
has_greeting() { [ "$(kvorum get greeting)" = "$1" ]; }
