import { COMPLETE } from '@raftmq/base/arguments';
import { type Command, UsageError } from '../command.js';

/*
 * Each script passes the words typed so far to `raftmq __complete`, which prints the candidates
 * from the command tree. The scripts therefore stay valid after an upgrade. If there is no
 * candidate, the shell completes file names.
 */
const SCRIPTS: Readonly<Record<string, string>> = {
  bash: `_raftmq() {
  local word args=()
  # Bash splits --flag=value into three words.
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD}"; do [[ $word == = ]] || args+=("$word"); done
  [[ \${COMP_WORDS[COMP_CWORD]} == = ]] && args+=('')
  COMPREPLY=()
  while IFS=$'\\t' read -r word _; do
    COMPREPLY+=("$word")
  done < <("\${COMP_WORDS[0]}" ${COMPLETE} "\${args[@]}" 2>/dev/null)
}
complete -o default -F _raftmq raftmq`,
  zsh: `#compdef raftmq
_raftmq() {
  local word description
  local -a candidates
  "\${words[1]}" ${COMPLETE} "\${(@)words[2,CURRENT]}" 2>/dev/null |
    while IFS=$'\\t' read -r word description; do
      candidates+=("$word\${description:+:$description}")
    done
  if (( $#candidates )); then _describe raftmq candidates; else _files; fi
}
if [[ $funcstack[1] == _raftmq ]]; then _raftmq "$@"; else compdef _raftmq raftmq; fi`,
  fish: `function __raftmq_complete
    set -l words (commandline -opc)
    set -l partial (commandline -ct)
    set -l program $words[1]
    set -e words[1]
    set -l candidates ($program ${COMPLETE} $words "$partial" 2>/dev/null)
    if set -q candidates[1]
        printf '%s\\n' $candidates
    else
        __fish_complete_path "$partial"
    end
end
complete -c raftmq -f -a '(__raftmq_complete)'`,
};
const SHELLS = Object.keys(SCRIPTS);

/** `raftmq completion`. */
export const completionCommand: Command = {
  positionals: ['SHELL'],
  choices: SHELLS,
  options: {},
  notes: [
    'To enable completion, add one line to the startup file of your shell:\n' +
      '  ~/.bashrc                   source <(raftmq completion bash)\n' +
      '  ~/.zshrc, after compinit    source <(raftmq completion zsh)\n' +
      '  ~/.config/fish/config.fish  raftmq completion fish | source',
  ],
  run: ({ positionals: [shell = ''], output }) => {
    if (!SHELLS.includes(shell))
      throw new UsageError(`unknown shell "${shell}"; it must be one of ${SHELLS.join(', ')}`);
    output.data(SCRIPTS[shell]!);
    return Promise.resolve(0);
  },
};
