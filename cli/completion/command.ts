/** `kaas completion`. Each script passes the line up to the cursor to `kaas completion --line`, which knows the rest. */

import { Argument, Command, Option } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";

/** Where there is no candidate, the shells offer file names. Without stdin, kaas cannot ask for a password. */
const scripts = {
  bash: `_kaas() {
  local line=\${COMP_LINE:0:COMP_POINT} word
  # Bash replaces only what follows the last = or : of a word.
  local kept=\${line##* }
  kept=\${kept%"$2"}
  COMPREPLY=()
  while IFS= read -r word; do
    printf -v word %q "\${word#"$kept"}"
    COMPREPLY+=("$word")
  done < <(kaas completion bash --line "$line" </dev/null 2>/dev/null)
  if [[ \${COMPREPLY[0]-} == *= ]]; then compopt -o nospace 2>/dev/null; fi
}
complete -o default -F _kaas kaas
`,
  zsh: `_kaas() {
  local -a found
  found=(\${(f)"$(kaas completion zsh --line "\${words[1,CURRENT-1]} $PREFIX" </dev/null 2>/dev/null)"})
  (( $#found )) || { _files; return }
  compadd -S '' -- \${(M)found:#*=}
  compadd -- \${found:#*=}
  return 0
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit }
compdef _kaas kaas
`,
  fish: `function __kaas_complete
    kaas completion fish --line (commandline -cp | string collect) </dev/null 2>/dev/null | string match -r '.+'
    or __fish_complete_path (commandline -ct)
end
complete -c kaas -f -a '(__kaas_complete)'
`,
  powershell: `Register-ArgumentCompleter -Native -CommandName kaas -ScriptBlock {
  param($word, $command, $cursor)
  $length = $cursor - $command.Extent.StartOffset
  '' | kaas completion powershell --line "$command".PadRight($length).Substring(0, $length) 2>$null | ForEach-Object {
    $quoted = [System.Management.Automation.Language.CodeGeneration]::EscapeSingleQuotedStringContent($_)
    if ($_ -match '^[\\w.=:-]+$') { $_ } else { "'$quoted'" }
  }
}
`,
};

export function completionCommand(context: CommandContext) {
  return new Command("completion")
    .description("Print a script that completes commands, topics, groups and settings.")
    .addArgument(new Argument("<SHELL>", "your shell").choices(Object.keys(scripts) as (keyof typeof scripts)[]))
    .addOption(new Option("--line <TEXT>", "print the candidates for the last word of a command line").hideHelp())
    .addHelpText(
      "after",
      `
Add one line to the profile of your shell:
  eval "$(kaas completion bash)"
  eval "$(kaas completion zsh)"
  kaas completion fish | source
  kaas completion powershell | Out-String | Invoke-Expression`,
    )
    .action(async (shell, { line }, command) => {
      if (line === undefined) return context.terminal.out(scripts[shell]);
      const { candidates } = await import("./candidates.ts");
      for (const word of await candidates(context, command.parent!, line)) context.terminal.out(`${word}\n`);
    });
}
