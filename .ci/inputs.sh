# Declares the files on which each stage of .ci/release depends, as git pathspecs, one per line.

all_code=(. ':!*.md' ':!docs/images')

# code_of STAGE: everything but the pages, less what the stage is known not to use. A new file is thus an input by default.
code_of() {
  printf '%s\n' "${all_code[@]}"
  case $1 in
    seeds | new-seeds) printf ':!%s\n' .github bench deploy examples test ;;
    compose | systemd | kubernetes | endurance | toolchains) printf ':!%s\n' .github bench '*.test.ts' ;;
    sweep | sweep-all | network | package-managers)
      printf ':!%s\n' .github bench test/mutants '*.slow.test.ts' '*.e2e.test.ts' 'test/e2e/*.test.ts'
      ;;
    full | mutants) printf ':!%s\n' .github bench ;;
  esac
}

# pages_of STAGE: the pages that the stage reads. test/e2e/release-results.test.ts compares this list with the tests.
pages_of() {
  case $1 in
    full) echo docs/operations/offsite.md ;;
    compose) echo docs/operations/containers.md ;;
    systemd) printf '%s\n' docs/operations/{deploy,membership,offsite}.md ;;
    kubernetes) echo docs/operations/kubernetes.md ;;
    package-managers | toolchains) printf '%s\n' docs/getting-started/installation.md docs/guides/recipes.md ;;
    node-* | tarball) printf '%s\n' '*.md' docs ;;
  esac
}
