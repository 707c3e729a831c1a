name: Elenchus
description: Install Elenchus, and run a campaign or a hunt
inputs:
  command:
    description: "`campaign`, `hunt`, or `install` to only put Elenchus in PATH"
    default: campaign
  args:
    description: The campaign file and flags, quoted as in a shell; nothing is expanded
    default: ""
  archive:
    description: >-
      The path or URL of a release archive, with its .sha256 file beside it. Without one, Elenchus is built from
      this action's own sources, and cached.
    default: ""
  artifact:
    description: How the name of the artifact with the store begins; empty for none
    default: elenchus-store
outputs:
  exit-code:
    description: 0 valid, 1 invalid, 2 unknown, 254 bad arguments, 255 a trial could not run
    value: ${{ steps.run.outputs.exit-code }}
runs:
  using: composite
  steps:
    - id: sources
      if: inputs.archive == ''
      shell: bash
      run: '"$GITHUB_ACTION_PATH/packaging/action" key'
    - if: inputs.archive == ''
      uses: actions/cache/restore@v6
      id: cache
      with:
        path: ${{ runner.temp }}/elenchus
        key: ${{ steps.sources.outputs.key }}
    - shell: bash
      run: '"$GITHUB_ACTION_PATH/packaging/action" install "$ARCHIVE"'
      env:
        ARCHIVE: ${{ inputs.archive }}
    # Saved now, because a job that finds a violation fails.
    - if: inputs.archive == '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v6
      with:
        path: ${{ runner.temp }}/elenchus
        key: ${{ steps.sources.outputs.key }}
    # Ubuntu forbids network namespaces without root. A self-hosted runner keeps its owner's settings.
    - if: runner.os == 'Linux' && runner.environment == 'github-hosted'
      shell: bash
      run: sudo -n sysctl -qew kernel.apparmor_restrict_unprivileged_userns=0 || true
    - id: run
      if: inputs.command != 'install'
      shell: bash
      run: '"$GITHUB_ACTION_PATH/packaging/action" run "$COMMAND" "$ARGS"'
      env:
        COMMAND: ${{ inputs.command }}
        ARGS: ${{ inputs.args }}
    - id: pack
      if: always() && steps.run.outputs.store != '' && inputs.artifact != ''
      shell: bash
      run: '"$GITHUB_ACTION_PATH/packaging/action" pack "$STORE"'
      env:
        STORE: ${{ steps.run.outputs.store }}
    - if: always() && steps.pack.outputs.path != ''
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.artifact }}-${{ steps.run.outputs.id }}
        path: ${{ steps.pack.outputs.path }}
