name: Set up
description: Provides Node 26 and micromamba. The stages in .ci install everything else.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version-file: .nvmrc
        cache: npm
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
