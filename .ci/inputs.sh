# Declares the files on which each stage of .ci/release depends, as git pathspecs, one per line.

all_code=(. ':!*.md' ':!docs/images')

# The modules that `kvorum sim` loads, and the files that decide how they are built and run. If the modules cannot be
# listed, all sources count.
simulator_code() {
  printf '%s\n' .ci bin scripts 'package*.json' 'tsconfig*.json'
  node scripts/list-imports.js src/cli/commands/sim.ts || echo src
}

# code_of STAGE: everything but the pages, less what the stage is known not to use. A new file is thus an input by default.
code_of() {
  if [[ $1 == *seeds ]]; then
    simulator_code
    return
  fi
  printf '%s\n' "${all_code[@]}"
  case $1 in
    endurance) printf ':!%s\n' .github bench '*.test.ts' ;;
    compose | systemd | kubernetes | toolchains) printf ':!%s\n' .github bench test/mutants '*.test.ts' ;;
    comparison | sweep | sweep-all | network | package-managers)
      printf ':!%s\n' .github bench test/mutants '*.slow.test.ts' '*.e2e.test.ts' 'test/e2e/*.test.ts'
      ;;
    full) printf ':!%s\n' .github bench test/mutants '*.release.test.ts' ;;
    mutants) printf ':!%s\n' .github bench ;;
  esac
}

# pages_of STAGE: the pages that the stage reads. test/scripts/release-results.e2e.test.ts compares this list with the tests.
pages_of() {
  case $1 in
    full) printf '%s\n' docs/operations/{offsite,restore}.md docs/guides/recipes.md ;;
    compose) echo docs/operations/containers.md ;;
    systemd) printf '%s\n' docs/operations/{deploy,membership,offsite}.md ;;
    kubernetes) echo docs/operations/kubernetes.md ;;
    package-managers | toolchains) printf '%s\n' docs/getting-started/installation.md docs/guides/recipes.md ;;
    tarball) printf '%s\n' '*.md' docs ;;
  esac
}
